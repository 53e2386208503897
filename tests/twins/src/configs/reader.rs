//! How a running application gets new files. It reloads them alike in both twins.

use anyhow::Result;
use quorate_sidecar::hooks::HookError;
use tempfile::TempDir;

use super::sidecar::Sidecar;
use crate::{
    scenario::{Application, Content, Flaw, Reload},
    time::{PROBE_PERIOD, Time, seconds},
    world::{Run, World},
};

/// The files of one pod.
pub struct Reader {
    pub reload: Reload,
    supply: Supply,
    /// What the files held at the last look.
    files: Option<Content>,
}

enum Supply {
    /// Kubelet writes the files. A reloader beside the application then calls its hook, and repeats
    /// that until it succeeds.
    Volumes {
        call_at: Option<Time>,
    },
    /// With the folder that an earlier sidecar has left.
    UnstartedSidecar(Option<TempDir>),
    Sidecar(Sidecar),
}

impl Reader {
    pub const fn new(reload: Reload, has_sidecar: bool) -> Self {
        let supply = if has_sidecar {
            Supply::UnstartedSidecar(None)
        } else {
            Supply::Volumes { call_at: None }
        };
        Self {
            reload,
            supply,
            files: None,
        }
    }

    pub const fn files(&self) -> Option<Content> {
        self.files
    }

    pub const fn has_volumes(&self) -> bool {
        matches!(self.supply, Supply::Volumes { .. })
    }

    pub const fn awaits_sidecar(&self) -> bool {
        matches!(self.supply, Supply::UnstartedSidecar(_))
    }

    /// Ends the sidecar, and keeps its files.
    pub fn stop_sidecar(&mut self) {
        self.supply = match std::mem::replace(&mut self.supply, Supply::UnstartedSidecar(None)) {
            Supply::Sidecar(sidecar) => Supply::UnstartedSidecar(Some(sidecar.directory)),
            other => other,
        };
    }

    pub const fn take_directory(&mut self) -> Option<TempDir> {
        match &mut self.supply {
            Supply::UnstartedSidecar(directory) => directory.take(),
            _ => None,
        }
    }

    pub fn attach(&mut self, sidecar: Sidecar) {
        self.supply = Supply::Sidecar(sidecar);
    }

    /// Plays kubelet's update of the volumes.
    pub fn write_volumes(&mut self, content: Content, now: Time) {
        let is_change = self
            .files
            .replace(content)
            .is_some_and(|old| old != content);
        if is_change {
            self.supply = Supply::Volumes { call_at: Some(now) };
        }
    }

    /// Looks at the files, and lets the process reload them if one runs and a reload is due.
    pub fn advance(
        &mut self,
        run: Option<&mut Run>,
        application: &Application,
        world: &World,
        now: Time,
    ) -> Result<()> {
        let mut call = None;
        if let Supply::Sidecar(sidecar) = &mut self.supply {
            // The call is taken first, so that the files are at least as new as it says.
            call = sidecar.next_call()?;
            self.files = sidecar.read().or(self.files);
        }
        let listens = |run: &&mut Run| now >= run.since + seconds(application.start_seconds);
        let (Some(run), Some(files)) = (run.filter(listens), self.files) else {
            return Ok(());
        };
        let can_log_in = world.accepts(files.password, now);
        let mut reload = || reload(run, files, self.reload, can_log_in);
        if self.reload == Reload::Watch {
            reload();
        } else if let Some(call) = call {
            let refusal = || HookError::Rejected("500 Internal Server Error".into());
            // The sidecar may have given up.
            let _ = call.send(reload().then_some(()).ok_or_else(refusal));
        } else if let Supply::Volumes { call_at } = &mut self.supply
            && call_at.is_some_and(|due| now >= due)
        {
            *call_at = (!reload()).then_some(now + PROBE_PERIOD);
        }
        Ok(())
    }
}

/// Lets a process read its files again, and returns whether it accepts them.
fn reload(run: &mut Run, files: Content, means: Reload, can_log_in: bool) -> bool {
    let kept = Some(Flaw::RefusedButKept);
    let refuses_keys = means != Reload::Watch && !files.keys.has(run.needed_key);
    if refuses_keys
        || files.flaw == Some(Flaw::Refused)
        || (means == Reload::HookWithLogin && !can_log_in)
    {
        return false;
    }
    let flaw = if run.content.flaw == kept {
        kept
    } else {
        files.flaw
    };
    (run.content, run.has_reloaded) = (Content { flaw, ..files }, true);
    flaw != kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::{GOOD, OLD};

    /// Returns the answers to some files and then to the old ones, and what the process has then.
    fn try_out(flaw: Option<Flaw>, means: Reload, can_log_in: bool) -> ([bool; 2], Option<Flaw>) {
        let mut run = Run {
            since: seconds(0),
            content: OLD,
            is_recovering: false,
            defect: None,
            needed_key: 0,
            first_member_since: None,
            has_logged_in: true,
            has_reloaded: false,
        };
        let both = [Content { flaw, ..GOOD }, OLD];
        let answers = both.map(|files| reload(&mut run, files, means, can_log_in));
        (answers, run.content.flaw)
    }

    #[test]
    fn only_a_kept_value_and_an_outage_make_a_hook_refuse_the_old_files() {
        let (hook, kept) = (Reload::Hook, Some(Flaw::RefusedButKept));
        assert_eq!(try_out(None, hook, false), ([true, true], None));
        assert_eq!(
            try_out(Some(Flaw::Refused), hook, true),
            ([false, true], None)
        );
        assert_eq!(try_out(kept, hook, true), ([false, false], kept));
        assert_eq!(
            try_out(None, Reload::HookWithLogin, false),
            ([false, false], None)
        );
    }
}
