//! Groups the commands by task in `--help`, which clap cannot do by itself.

use clap::Command;

/// The headings, and the commands below each.
const GROUPS: [(&str, &str); 7] = [
    (
        "Commands to protect a workload, and to see what happens",
        "protect status watch explain history diff gates dashboard",
    ),
    (
        "Commands to act on a change",
        "undo retry promote abort allow rollback unpin erase",
    ),
    (
        "Commands for configs that a sidecar delivers",
        "import adopt pause resume",
    ),
    (
        "Commands for manifests, without a cluster",
        "lint render dev inject",
    ),
    (
        "Commands for locks, counters and queues",
        "lock counter queue clusterquorum",
    ),
    (
        "Commands to check and recover an installation",
        "check restore start repair",
    ),
    ("Other commands", "version completion"),
];

/// Replaces the flat list of commands in the help of the program.
pub fn grouped(program: Command) -> Command {
    let heading = *program.get_styles().get_header();
    let name = *program.get_styles().get_literal();
    let mut list = String::new();
    for (title, names) in GROUPS {
        list += &format!("{heading}{title}:{heading:#}\n");
        for command in names
            .split(' ')
            .filter_map(|name| program.find_subcommand(name))
        {
            let about = command.get_about().map_or_default(ToString::to_string);
            let word = command.get_name();
            list += &format!("  {name}{word:13}{name:#}  {about}\n");
        }
        list.push('\n');
    }
    program.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}{heading}Options:{heading:#}\n{{options}}"
    ))
}

#[cfg(test)]
mod tests {
    use crate::options;

    #[test]
    fn help_lists_each_command_once_with_protection_first() {
        let arguments = ["kubectl-quorate", "--help"].map(Into::into);
        let help = options::parse(arguments).unwrap_err().to_string();
        let (commands, _) = help.split_once("\nOptions:").unwrap();
        let lines = commands.lines().filter(|line| line.starts_with("  "));
        let mut listed: Vec<_> = lines
            .clone()
            .filter_map(|line| line.split_whitespace().next())
            .collect();
        assert_eq!(listed[..2], ["protect", "status"]);
        let program = <crate::options::Options as clap::CommandFactory>::command();
        let visible = program
            .get_subcommands()
            .filter(|command| !command.is_hide_set());
        let mut all: Vec<_> = visible.map(clap::Command::get_name).collect();
        listed.sort_unstable();
        all.sort_unstable();
        assert_eq!(listed, all);
        assert_eq!(
            lines.filter(|line| line.len() > 100).collect::<Vec<_>>(),
            [""; 0]
        );
    }
}
