// Reads files as applications do, and prints what they get.
//
//	readers READER <paths      a line of JSON for each path; ../README.md describes it
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/docker/cli/pkg/kvfile"
	"gopkg.in/ini.v1"
	yaml2 "gopkg.in/yaml.v2"
	yaml3 "gopkg.in/yaml.v3"
	"k8s.io/kubernetes/pkg/kubelet/util/env"
	"sigs.k8s.io/yaml"
)

var readers = map[string]func(path string) (any, error){
	"go-yaml-v2":       goYAML2,
	"go-yaml-v3":       goYAML3,
	"sigs.k8s.io-yaml": kubernetesYAML,
	"BurntSushi-toml":  burntSushi,
	"go-ini":           goINI,
	"Compose":          compose,
	"docker-env-file":  docker,
	"kubelet":          kubelet,
}

func main() {
	read := readers[os.Args[1]]
	output := bufio.NewWriter(os.Stdout)
	defer output.Flush()
	encoder := json.NewEncoder(output)
	encoder.SetEscapeHTML(false)
	paths := bufio.NewScanner(os.Stdin)
	for paths.Scan() {
		value, err := read(paths.Text())
		result := typed(value)
		if err != nil {
			result = object{"error": err.Error()}
		}
		if err := encoder.Encode(result); err != nil {
			panic(err)
		}
	}
}

type object = map[string]any

// member is a member of a map that has an order.
type member struct{ key, value any }

func typed(value any) any {
	switch value := value.(type) {
	case nil:
		return object{"null": true}
	case bool:
		return object{"b": value}
	case string:
		return object{"s": value}
	case int, int64, uint64:
		return object{"i": fmt.Sprint(value)}
	case float64:
		return object{"f": float(value)}
	case json.Number:
		return object{"n": value.String()}
	case []any:
		items := make([]any, len(value))
		for i, item := range value {
			items[i] = typed(item)
		}
		return object{"list": items}
	case []object: // BurntSushi's tables in an array
		items := make([]any, len(value))
		for i, item := range value {
			items[i] = typed(item)
		}
		return object{"list": items}
	case []member:
		members := make([]any, len(value))
		for i, member := range value {
			members[i] = []any{typed(member.key), typed(member.value)}
		}
		return object{"map": members}
	case map[any]any: // yaml.v2's maps
		members := make([]member, 0, len(value))
		for key, item := range value {
			members = append(members, member{key, item})
		}
		return typed(members)
	case object:
		members := make([]member, 0, len(value))
		for key, item := range value {
			members = append(members, member{key, item})
		}
		return typed(members)
	case time.Time:
		return object{"date": date(value)}
	default:
		return object{"other": fmt.Sprintf("%T %v", value, value)}
	}
}

// date uses the names that BurntSushi gives to the zones of dates without one.
func date(value time.Time) string {
	switch value.Location().String() {
	case "date-local":
		return value.Format(time.DateOnly)
	case "time-local":
		return value.Format("15:04:05.999999999")
	case "datetime-local":
		return value.Format("2006-01-02T15:04:05.999999999")
	default:
		return value.Format(time.RFC3339Nano)
	}
}

func float(value float64) string {
	if math.IsInf(value, 0) || math.IsNaN(value) {
		return fmt.Sprint(value)
	}
	return strconv.FormatFloat(value, 'e', -1, 64)
}

func goYAML2(path string) (any, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var value any
	err = yaml2.Unmarshal(text, &value)
	return value, err
}

func goYAML3(path string) (any, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var document yaml3.Node
	if err := yaml3.Unmarshal(text, &document); err != nil || len(document.Content) == 0 {
		return nil, err
	}
	return ofNode(document.Content[0])
}

// ofNode keeps the order of maps, which yaml.v3 has only in nodes.
func ofNode(node *yaml3.Node) (any, error) {
	children := make([]any, len(node.Content))
	for i, child := range node.Content {
		value, err := ofNode(child)
		if err != nil {
			return nil, err
		}
		children[i] = value
	}
	switch node.Kind {
	case yaml3.SequenceNode:
		return children, nil
	case yaml3.MappingNode:
		members := make([]member, len(children)/2)
		for i := range members {
			members[i] = member{children[2*i], children[2*i+1]}
		}
		return members, nil
	default:
		var value any
		err := node.Decode(&value)
		return value, err
	}
}

func kubernetesYAML(path string) (any, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err = yaml.YAMLToJSON(text)
	if err != nil {
		return nil, err
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}

func burntSushi(path string) (any, error) {
	var value object
	_, err := toml.DecodeFile(path, &value)
	return value, err
}

// goINI returns the values by SECTION/KEY.
func goINI(path string) (any, error) {
	file, err := ini.LoadSources(ini.LoadOptions{AllowBooleanKeys: true}, path)
	if err != nil {
		return nil, err
	}
	values := object{}
	for _, section := range file.Sections() {
		for _, key := range section.Keys() {
			values[section.Name()+"/"+key.Name()] = key.Value()
		}
	}
	return values, nil
}

func compose(path string) (any, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	variables, err := dotenv.Parse(file)
	return ofStrings(variables), err
}

func docker(path string) (any, error) {
	lines, err := kvfile.Parse(path, nil)
	variables := make([]member, len(lines))
	for i, line := range lines {
		name, value, _ := strings.Cut(line, "=")
		variables[i] = member{name, value}
	}
	return variables, err
}

// kubelet takes the names from Compose's parser, because kubelet's own returns one variable.
func kubelet(path string) (any, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	variables, err := dotenv.Parse(file)
	if err != nil {
		return nil, err
	}
	for name := range variables {
		if variables[name], err = env.ParseEnv(path, name); err != nil {
			return nil, err
		}
	}
	return ofStrings(variables), nil
}

func ofStrings(variables map[string]string) any {
	value := object{}
	for name, text := range variables {
		value[name] = text
	}
	return value
}
