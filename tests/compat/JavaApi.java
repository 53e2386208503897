import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.RecordComponent;
import java.lang.reflect.Type;
import java.lang.reflect.TypeVariable;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Prints what the classes in the arguments offer to other packages, for client_java.py. A line has
 * a subject, the name of a fact and perhaps its value, separated by tabs.
 */
public final class JavaApi {
  // All objects have these, whether or not a class overrides them.
  private static final Set<String> OF_OBJECT =
      Set.of("toString()", "hashCode()", "equals(java.lang.Object)");

  private final Class<?> type;
  private final List<String> library;
  private final boolean isExtendable;

  private JavaApi(Class<?> type, List<String> library) {
    this.type = type;
    this.library = library;
    boolean hasConstructor =
        Arrays.stream(type.getDeclaredConstructors()).anyMatch(JavaApi::isOffered);
    isExtendable =
        !Modifier.isFinal(type.getModifiers())
            && !type.isSealed()
            && (type.isInterface() || hasConstructor);
  }

  /** Describes the classes with these names, which together are the library. */
  public static void main(String[] names) throws ClassNotFoundException {
    for (String name : names) {
      Class<?> type = Class.forName(name, false, ClassLoader.getSystemClassLoader());
      if (isOffered(type)) {
        new JavaApi(type, List.of(names)).describe();
      }
    }
  }

  private static boolean isOffered(int modifiers) {
    return Modifier.isPublic(modifiers) || Modifier.isProtected(modifiers);
  }

  private static boolean isOffered(Member member) {
    return isOffered(member.getModifiers()) && !member.isSynthetic();
  }

  private static boolean isOffered(Class<?> type) {
    Class<?> outer = type.getEnclosingClass();
    return isOffered(type.getModifiers()) && (outer == null || isOffered(outer));
  }

  private static void print(String... words) {
    System.out.println(String.join("\t", words));
  }

  private static void printIf(boolean holds, String subject, String fact) {
    if (holds) {
      print(subject, fact);
    }
  }

  private static <T> String joined(T[] items, Function<T, String> text) {
    return Arrays.stream(items).map(text).collect(Collectors.joining(","));
  }

  /** Returns the name and the erased parameters, which identify a method or a constructor. */
  private static String nameOf(Executable code) {
    String name = code instanceof Constructor ? "new" : code.getName();
    return name + "(" + joined(code.getParameterTypes(), Class::getTypeName) + ")";
  }

  /** Replaces type variables by their positions, since callers do not depend on the names. */
  private static String numbered(String text, TypeVariable<?>[] variables, String mark) {
    for (int index = 0; index < variables.length; index++) {
      String word = "(?<![\\w.$])" + Pattern.quote(variables[index].getName()) + "(?![\\w.$])";
      text = text.replaceAll(word, mark + index);
    }
    return text;
  }

  private static String bounds(TypeVariable<?>[] variables) {
    return "<" + joined(variables, one -> "(" + joined(one.getBounds(), Type::getTypeName) + ")")
        + ">";
  }

  private static String spelled(String text, Class<?> owner) {
    return numbered(text, owner.getTypeParameters(), "#");
  }

  private static String spelled(String text, Executable code) {
    return spelled(numbered(text, code.getTypeParameters(), "%"), code.getDeclaringClass());
  }

  private static boolean isChecked(Type thrown) {
    return !(thrown instanceof Class<?> known
        && (RuntimeException.class.isAssignableFrom(known) || Error.class.isAssignableFrom(known)));
  }

  /** Adds the supertypes of a type, the nearest first, each as its subtype names it. */
  private static void addSupertypes(Class<?> type, Map<Class<?>, String> found) {
    Stream.concat(
            Stream.ofNullable(type.getGenericSuperclass()),
            Arrays.stream(type.getGenericInterfaces()))
        .forEach(
            parent -> {
              Type raw = parent instanceof ParameterizedType full ? full.getRawType() : parent;
              found.putIfAbsent((Class<?>) raw, spelled(parent.getTypeName(), type));
              addSupertypes((Class<?>) raw, found);
            });
  }

  private String kind() {
    if (type.isInterface()) {
      return type.isAnnotation() ? "annotation" : "interface";
    }
    return type.isEnum() ? "enum" : type.isRecord() ? "record" : "class";
  }

  private void describe() {
    String subject = type.getName();
    print(subject, "kind", kind());
    print(subject, "type parameters", spelled(bounds(type.getTypeParameters()), type));
    printIf(Modifier.isPublic(type.getModifiers()), subject, "public");
    printIf(isExtendable, subject, "extendable");
    if (type.isRecord()) {
      print(subject, "components", joined(type.getRecordComponents(), RecordComponent::getName));
    }
    Map<Class<?>, String> supertypes = new LinkedHashMap<>();
    addSupertypes(type, supertypes);
    supertypes.forEach((raw, name) -> printIf(isOffered(raw), subject, "supertype " + name));

    // A member may move to a supertype, so those that the library declares count for each heir.
    List<Class<?>> owners = new ArrayList<>(List.of(type));
    owners.addAll(supertypes.keySet());
    owners.removeIf(one -> !library.contains(one.getName()));
    Map<String, Member> members = new LinkedHashMap<>();
    for (Constructor<?> constructor : type.getDeclaredConstructors()) {
      members.put(nameOf(constructor), constructor);
    }
    for (Class<?> owner : owners) {
      for (Method method : owner.getDeclaredMethods()) {
        if (!method.isSynthetic() && !OF_OBJECT.contains(nameOf(method))) {
          members.putIfAbsent(nameOf(method), method);
        }
      }
      for (Field field : owner.getDeclaredFields()) {
        members.putIfAbsent(field.getName(), field);
      }
    }
    members.forEach((name, member) -> describe(subject + " " + name, member));
    Stream<Member> hidden =
        members.values().stream().filter(one -> !Modifier.isPublic(one.getModifiers()));
    Stream.concat(Arrays.stream(type.getMethods()), hidden)
        .filter(member -> isExtendable && Modifier.isAbstract(member.getModifiers()))
        .map(Method.class::cast)
        .filter(method -> method.getDefaultValue() == null && !OF_OBJECT.contains(nameOf(method)))
        .forEach(method -> print(subject, "needs method " + nameOf(method)));
  }

  private void describe(String subject, Member member) {
    if (!isOffered(member)) {
      return;
    }
    int modifiers = member.getModifiers();
    boolean isOnlyForHeirs =
        member instanceof Constructor && Modifier.isAbstract(type.getModifiers());
    printIf(Modifier.isPublic(modifiers) && !isOnlyForHeirs, subject, "public");
    print(subject, "of", Modifier.isStatic(modifiers) ? "class" : "instance");
    if (member instanceof Field field) {
      String name = field.getGenericType().getTypeName();
      print(subject, "type", spelled(name, field.getDeclaringClass()));
      printIf(!Modifier.isFinal(modifiers), subject, "assignable");
      printIf(field.isEnumConstant(), subject, "enum constant");
      return;
    }
    Executable code = (Executable) member;
    String parameters = joined(code.getGenericParameterTypes(), Type::getTypeName);
    print(subject, "takes", spelled(bounds(code.getTypeParameters()) + parameters, code));
    printIf(code.isVarArgs(), subject, "varargs");
    // A caller must handle a new checked exception, and may not catch one that is never thrown.
    Stream<String> checked =
        Arrays.stream(code.getGenericExceptionTypes())
            .filter(JavaApi::isChecked)
            .map(thrown -> spelled(thrown.getTypeName(), code));
    print(subject, "throws", checked.sorted().collect(Collectors.joining(",")));
    if (code instanceof Method method) {
      print(subject, "result", spelled(method.getGenericReturnType().getTypeName(), code));
      boolean isFixed = Modifier.isFinal(modifiers) || Modifier.isStatic(modifiers);
      printIf(isExtendable && !isFixed, subject, "overridable");
    }
  }
}
