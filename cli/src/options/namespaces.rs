//! `-n shop,billing`: several namespaces, for the commands that list.

use quorate_coordination::lock::object_name;

use super::{Command, LockCommand, Options};
use crate::exit::{CliError, Result};

impl Options {
    /// Turns several namespaces into `-A`, and returns those to which that is limited.
    ///
    /// # Errors
    /// Fails when a name is malformed, or the command takes only one namespace.
    pub fn take_namespaces(&mut self) -> Result<Vec<String>> {
        let Some(list) = self.target.namespace.take_if(|text| text.contains(',')) else {
            return Ok(Vec::new());
        };
        let mut names: Vec<String> = list.split(',').map(|of| of.trim().to_owned()).collect();
        if let Some(name) = names.iter().find(|name| object_name(name).is_err()) {
            return Err(CliError::new(format!(
                "{name:?} is not the name of a namespace"
            )));
        }
        let wants_all = match &mut self.command {
            Command::Status(args) if args.name.is_none() => &mut args.list.all_namespaces,
            Command::Explain(args) if args.name.is_none() => &mut args.all_namespaces,
            Command::History(args) if args.name.is_none() => &mut args.all_namespaces,
            Command::Lock(LockCommand::List(args)) => &mut args.list.all_namespaces,
            Command::Dashboard(args) => &mut args.all_namespaces,
            _ => {
                return Err(CliError::new(
                    "this command takes one namespace; several are for `status` and `history` without a name, `explain --search`, `lock list` and `dashboard`",
                ));
            }
        };
        *wants_all = true;
        names.sort();
        names.dedup();
        self.target.namespace = names.first().cloned();
        Ok(names)
    }
}
