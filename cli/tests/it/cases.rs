//! Cases that configuration systems get wrong, each with two siblings, as manifests in
//! `tests/cases`. The plugin renders and lints them: each file must say what was meant, or be
//! rejected with the way out.

use std::{fs, path::PathBuf};

use quorate_cli::{
    commands::{lint, render},
    format::Style,
    manifest::files,
    options::{ManifestArgs, Output, RenderArgs},
    printer::Printer,
};

/// Asserts that a case gives exactly these files, and a problem or warning for each of the others:
/// its place and parts of its text.
fn assert_case(name: &str, rendered: &[(&str, &str)], rejected: &[(&str, &[&str])]) {
    let manifests = ManifestArgs {
        filename: vec![
            PathBuf::from(env!("CARGO_MANIFEST_DIR"))
                .join("tests/cases")
                .join(name)
                .with_extension("yaml"),
        ],
    };
    let texts = files::read(&manifests.filename).unwrap();
    let (report, _) = lint::check(&texts, "shop", false);
    let problems: Vec<String> = report
        .problems
        .iter()
        .map(|problem| {
            let object = problem.object.as_deref().unwrap_or_default();
            let object = object.rsplit('/').next().unwrap_or_default();
            format!("{object}:{}: {}", problem.line, problem.message)
        })
        .collect();
    assert_eq!(problems.len(), rejected.len(), "{problems:#?}");
    for (problem, (place, parts)) in problems.iter().zip(rejected) {
        for part in [place].into_iter().chain(*parts) {
            assert!(problem.contains(part), "{part:?} is not in: {problem}");
        }
    }

    let folder = tempfile::tempdir().unwrap();
    let options = RenderArgs {
        manifests,
        directory: Some(folder.path().to_owned()),
        show_secrets: true,
    };
    let printer = Printer {
        output: Output::Table,
        style: Style::default(),
        ..Printer::default()
    };
    render::run(printer, "shop", &options).unwrap();
    for (path, expected) in rendered {
        let text = fs::read_to_string(folder.path().join(path));
        assert_eq!(
            text.unwrap_or_else(|error| panic!("{path}: {error}")),
            *expected,
            "{path}"
        );
    }
}

#[test]
fn texts_stay_texts_for_every_yaml_reader() {
    assert_case(
        "01-yaml-norway",
        &[
            (
                "norway/app.yaml",
                "answer: \"y\"\ncountry: \"no\"\ndebug: \"off\"\nmark: \"=\"\nnested:\n- \"yes\"\n- \"n\"\npower: \"On\"\n",
            ),
            (
                "norway-keys/app.yaml",
                "\"1.10\": b\n\"2001-01-01\": c\n\"no\": a\n\"~\": d\n",
            ),
            (
                "norway-texts/app.yaml",
                "date: \"2001-01-01\"\nmode: \"0440\"\nport: \"80\"\nratio: \"1e3\"\nsize: \"1_000\"\ntime: \"12:30\"\n",
            ),
        ],
        &[],
    );
}

#[test]
fn files_keep_the_order_of_their_source() {
    assert_case(
        "05-map-order",
        &[
            (
                "gateway/application.yml",
                "zuul:\n  routes:\n    vip-orders:\n      path: /orders/vip/**\n      serviceId: vip\n    all-orders:\n      \
                 path: /orders/**\n      serviceId: plain\nsecurity:\n  firewalls:\n    toolbar:\n      pattern: ^/_tools\n      \
                 security: false\n    main:\n      lazy: true\n",
            ),
            (
                "gateway-override/app.json",
                "{\n  \"security\": {\n    \"z\": 1,\n    \"b\": 0,\n    \"a\": 3,\n    \"zebra\": 5\n  }\n}\n",
            ),
            (
                "gateway-override/app.properties",
                "security.z=1\nsecurity.b=0\nsecurity.a=3\nsecurity.zebra=5\n",
            ),
            (
                "gateway-override/app.toml",
                "[security]\nz = 1\nb = 0\na = 3\nzebra = 5\n",
            ),
            ("gateway-template/routes.txt", "vip-orders\nall-orders\n"),
        ],
        &[],
    );
}

#[test]
fn merge_keys_of_own_anchors_are_merged() {
    assert_case(
        "06-yaml-merge-key",
        &[
            (
                "rails/database.yml",
                "default:\n  adapter: postgresql\n  pool: 5\nproduction:\n  adapter: postgresql\n  pool: 20\n  database: shop_production\n",
            ),
            ("merge-list/both.yaml", "z: 3\nx: 1\ny: 2\n"),
            ("merge-quoted/quoted.yaml", "!!str \"<<\":\n  x: 1\n"),
        ],
        &[],
    );
}

#[test]
fn several_documents_are_rejected_or_copied_whole() {
    assert_case(
        "07-yaml-multidoc",
        &[
            (
                "spring-verbatim/application.yml",
                "greeting: hello\n---\nspring.config.activate.on-profile: qa\ngreeting: hello testers\n",
            ),
            ("one-document/one.yaml", "a: 1\n"),
        ],
        &[
            (
                "spring:7",
                &[
                    "\"application.yml\" of ConfigMap shop/spring",
                    "line 2",
                    "configMapKeyRef",
                ],
            ),
            (
                "two-documents:",
                &[
                    "\"two.yaml\" of ConfigMap shop/marked",
                    "line 4",
                    "configMapKeyRef",
                ],
            ),
        ],
    );
}

#[test]
fn properties_are_right_for_latin_1_readers() {
    assert_case(
        "08-properties-non-latin",
        &[
            (
                "greet/messages.properties",
                "emoji=ok \\uD83D\\uDE00\ngreeting=Gr\\u00FC\\u00DFe, \\u4E16\\u754C\nowner=\\u0141ukasz\n",
            ),
            (
                "greet-keys/keys.properties",
                "gr\\u00F6\\u00DFe\\ \\=\\ x=1\n\\u20AC=\\ \\u00A0\\u00FF\n",
            ),
            (
                "greet-again/messages.properties",
                "greeting=Gr\\u00FC\\u00DFe\nemoji=\\uD83D\\uDE00\n",
            ),
            (
                "greet-again/messages.json",
                "{\n  \"greeting\": \"Grüße\",\n  \"emoji\": \"😀\"\n}\n",
            ),
        ],
        &[],
    );
}

#[test]
fn properties_have_values_and_keys_below_them() {
    assert_case(
        "10-properties-value-and-children",
        &[
            (
                "log4j/log4j.properties",
                "log4j.rootLogger=DEBUG, out\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\n\
                 log4j.appender.out.layout=org.apache.log4j.PatternLayout\n\
                 log4j.appender.out.layout.ConversionPattern=%d %p %c - %m%n\n",
            ),
            (
                "connect/sink.properties",
                "transforms=route\ntransforms.route.type=org.apache.kafka.connect.transforms.RegexRouter\n\
                 transforms.route.regex=(.*)\n",
            ),
            ("flat/app.properties", "a=1\na.b=2\n"),
            ("flat/app.env", "A='1'\nA_B='2'\n"),
        ],
        &[("flat-as-yaml:", &["file app.yaml", "/a", "keys: Literal"])],
    );
}

#[test]
fn an_index_in_properties_is_that_of_a_list() {
    assert_case(
        "11-properties-list-index",
        &[
            (
                "spring-list/application.yml",
                "service:\n  hosts:\n  - c.example\n",
            ),
            (
                "spring-list/application.properties",
                "service.hosts[0]=c.example\n",
            ),
            (
                "list-of-objects/application.yml",
                "servers:\n- host: a\n  port: \"1\"\n- host: b\n",
            ),
            (
                "list-of-objects/application.properties",
                "servers[0].host=a\nservers[0].port=1\nservers[1].host=b\n",
            ),
        ],
        &[("list-with-gap:", &["servers", "keys: Literal"])],
    );
}

#[test]
fn variables_keep_the_case_of_their_names() {
    assert_case(
        "12-env-proxy-both-cases",
        &[
            (
                "proxy/proxy.env",
                "http_proxy='http://proxy.example:3128'\nHTTP_PROXY='http://proxy.example:3128'\n\
                 no_proxy='.svc,.cluster.local'\nNO_PROXY='.svc,.cluster.local'\n",
            ),
            (
                "proxy-override/proxy.env",
                "http_proxy='http://own:80'\nno_proxy='.svc,.cluster.local'\nNO_PROXY='.svc,.cluster.local'\n\
                 LOG_LEVEL='info'\n",
            ),
            ("proxy-case/as-is.env", "http_proxy='a'\nlog_level='info'\n"),
            ("proxy-case/upper.env", "HTTP_PROXY='a'\nLOG_LEVEL='info'\n"),
        ],
        &[],
    );
}

#[test]
fn env_files_are_right_for_every_reader() {
    assert_case(
        "13-env-dotenv-escapes",
        &[
            ("env/db.env", "DB_PASSWORD='p@$$w0rd\"x\\y`z'\n"),
            ("env-shell/motto.env", "MOTTO='it'\\''s $5'\n"),
        ],
        &[("env-quote:", &["file motto.env, /motto", "dialect: Shell"])],
    );
    assert_case(
        "15-env-file-key-ref",
        &[("web/db.env", "HOST='db.shop'\nUSER='web'\n")],
        &[],
    );
}

#[test]
fn rounded_inline_integers_are_rejected() {
    let [cause, way] = ["the API server rounds", "write it as a string"];
    assert_case(
        "17-big-integers-inline",
        &[(
            "big-document/big.json",
            "{\n  \"hashSeed\": 9223372036854775809,\n  \"unlimited\": 18446744073709551615,\n  \"ratio\": 1.0,\n  \"float\": 1e+300\n}\n",
        )],
        &[
            ("big:9: layer base, /hashSeed", &[cause, way, "/unlimited"]),
            ("big-negative:22: layer base, /low", &[cause, way]),
        ],
    );
}

#[test]
fn formats_of_schemas_are_asserted() {
    assert_case(
        "18-schema-format",
        &[],
        &[
            (
                "fmt:6",
                &["/listen/address: \"10.0.0.999\" is not a \"ipv4\""],
            ),
            (
                "fmt:6",
                &["/listen/backend: \"not a uri\" is not a \"uri\""],
            ),
            (
                "fmt-number:",
                &["/limit: 2147483648 is greater than the maximum of 2147483647"],
            ),
            ("fmt-number:", &["/key: \"not base64\" is not a \"byte\""]),
            ("fmt-list:", &["/since/1: \"2026-02-30\" is not a \"date\""]),
        ],
    );
}

#[test]
fn templates_explain_braces_of_other_languages() {
    let way_out = "{% raw %}";
    assert_case(
        "43-go-template-braces",
        &[(
            "alerts-raw/rules.yml",
            "labels: {severity: page}\nsummary: \"{{ $labels.instance }} is down\"\n",
        )],
        &[
            (
                "alerts:16: file rules.yml",
                &["{{ $labels.instance }}", way_out],
            ),
            ("alerts:19: file count.sh", &["`${#`", "comment", way_out]),
            ("comment:", &["`${#`", "comment", way_out]),
        ],
    );
}
