//! Writes a notice in the format of the tool that its address belongs to. Pure.

use http::Uri;
use quorate_judge::status::Notice;
use serde_json::{Value, json};

/// What a webhook expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The notice's own fields, of which Slack and Mattermost show `text`.
    Plain,
    /// A message with `content`.
    Discord,
    /// A message with nothing but `text`, since unknown fields are refused.
    GoogleChat,
    /// An Adaptive Card for a workflow of Teams.
    Teams,
}

impl Format {
    /// Recognises a tool by the path of its webhooks, which is the same in all its regions and
    /// behind a gateway.
    pub fn of(url: &Uri) -> Self {
        let path: Vec<_> = url.path().trim_matches('/').split('/').collect();
        match path.as_slice() {
            ["api", "webhooks", id, _] | ["api", _, "webhooks", id, _]
                if id.parse::<u64>().is_ok() =>
            {
                Self::Discord
            }
            ["v1", "spaces", _, "messages"] => Self::GoogleChat,
            [.., "workflows", _, "triggers", _, "paths", "invoke"] => Self::Teams,
            _ => Self::Plain,
        }
    }

    /// The body of the request.
    pub fn body(self, notice: &Notice) -> Value {
        match self {
            Self::Plain => json!(notice),
            Self::Discord => json!({
                "content": without_markdown(&notice.plain_text),
                "allowed_mentions": {"parse": []},
            }),
            Self::GoogleChat => json!({"text": notice.plain_text}),
            Self::Teams => {
                // A workflow that somebody has built on such an address may read the own fields.
                let mut body = json!(notice);
                body["type"] = "message".into();
                body["attachments"] = json!([{
                    "contentType": "application/vnd.microsoft.card.adaptive",
                    "contentUrl": null,
                    "content": {
                        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                        "type": "AdaptiveCard",
                        "version": "1.2",
                        "body": [{"type": "TextBlock", "text": notice.plain_text, "wrap": true}],
                    },
                }]);
                body
            }
        }
    }
}

/// Keeps a name such as `__name__` from turning into emphasis.
fn without_markdown(text: &str) -> String {
    let escaped = text.chars().flat_map(|character| {
        let escape = "\\*_~|`".contains(character).then_some('\\');
        escape.into_iter().chain([character])
    });
    escaped.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(path: &str) -> Value {
        let config = json!({"metadata": {"namespace": "shop", "name": "web"}, "spec": {}});
        let config = serde_json::from_value(config).unwrap();
        let notice = Notice::new(&config, "Held", "a_b > 1 & <users/all>", None);
        let url = format!("https://chat.test{path}").parse().unwrap();
        let body = Format::of(&url).body(&notice).to_string();
        serde_json::from_str(&body.replace('\u{200b}', "·")).unwrap()
    }

    #[test]
    fn each_tool_gets_the_format_that_it_documents() {
        let text = "Quorate: shop/web: a_b > 1 & <·users/all>";
        let discord =
            json!({"content": text.replace('_', "\\_"), "allowed_mentions": {"parse": []}});
        assert_eq!(body("/api/webhooks/123/token"), discord);
        assert_eq!(body("/api/v10/webhooks/123/token?wait=true"), discord);
        assert_eq!(body("/v1/spaces/AAA/messages?key=k"), json!({"text": text}));
        for prefix in ["", "/powerautomate/automations/direct"] {
            let teams = body(&format!(
                "{prefix}/workflows/1a/triggers/manual/paths/invoke?sig=s"
            ));
            let card = &teams["attachments"][0];
            assert_eq!([&teams["type"], &teams["event"]], ["message", "Held"]);
            assert_eq!(
                card["contentType"],
                "application/vnd.microsoft.card.adaptive"
            );
            assert_eq!(card["content"]["type"], "AdaptiveCard");
            assert_eq!(card["content"]["body"][0]["text"], text);
        }
    }

    #[test]
    fn other_addresses_get_the_fields_of_the_notice() {
        let expected = json!({
            "text": "Quorate: shop/web: a_b &gt; 1 &amp; &lt;users/all&gt;",
            "event": "Held", "namespace": "shop", "config": "web",
        });
        for path in [
            "/services/T1/B1/token",
            "/api/webhooks/123/token/slack",
            "/api/webhooks/quorate/token",
            "/",
        ] {
            assert_eq!(body(path), expected, "{path}");
        }
    }
}
