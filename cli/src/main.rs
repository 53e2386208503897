//! The program `kubectl-quorate`, which kubectl runs as `kubectl quorate`.

use std::process::ExitCode;

use clap::error::ErrorKind;
use quorate_cli::{
    exit::Exit,
    options::{self, usage_exit},
    printer::note,
    resolver, run,
};

/// How the program is linked. Cargo links it again when this changes: hack/release/static.sh.
const _: Option<&str> = option_env!("QUORATE_LINK");

fn main() -> ExitCode {
    quorate_resolver::serve_if_worker();
    quorate_tls::install();
    // A panic message may hold a value of a Secret, so only the location is printed.
    std::panic::set_hook(Box::new(|panic| {
        let location = panic.location().map_or_default(ToString::to_string);
        note(&format!(
            "error: internal error at {location}; please report this bug"
        ));
    }));
    let options = match options::parse(std::env::args_os()) {
        Ok(options) => options,
        Err(error) => {
            // A closed standard output must not change the exit code.
            let _ = error.print();
            let is_requested = matches!(
                error.kind(),
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
            );
            let exit = if is_requested {
                Exit::Ok
            } else {
                usage_exit(std::env::args_os())
            };
            return ExitCode::from(exit.code());
        }
    };
    let runtime = match tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            note(&format!("error: {error}"));
            return ExitCode::from(Exit::Error.code());
        }
    };
    let result = resolver::use_worker().and_then(|()| runtime.block_on(run(options)));
    let exit = result.unwrap_or_else(|failure| {
        note(&format!("error: {failure}"));
        failure.exit
    });
    ExitCode::from(exit.code())
}
