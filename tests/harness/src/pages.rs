//! Follows a page of the documentation, as a user would.
//!
//! Each block `sh` runs in a new shell, and must succeed. A block `text` has the last lines of the
//! preceding output. Blocks of languages such as `yaml` only illustrate.

use std::{
    fs::{self, File},
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, bail, ensure};

use crate::{Cluster, cluster::root, helm::Helm, tools};

/// The time limit of a block.
const LIMIT: &str = "6m";
/// Shows why a block may have failed.
const DIAGNOSIS: &str =
    "kubectl get pods -A; kubectl get events | tail -20; kubectl get dcfg,crep -o wide || true";

/// Returns the text below a heading of the second level.
#[must_use]
pub fn section<'a>(page: &'a str, heading: &str) -> Option<&'a str> {
    let (_, text) = page.split_once(&format!("\n## {heading}\n"))?;
    text.split("\n## ").next()
}

/// Whether a line matches the documented one, in which `…` stands for any text.
fn is_like(line: &str, shown: &str) -> bool {
    let Some((start, end)) = shown.split_once('…') else {
        return line == shown;
    };
    line.strip_prefix(start).is_some_and(|rest| {
        let mut ends = rest.char_indices().map(|(index, _)| &rest[index..]);
        end.is_empty() || ends.any(|rest| is_like(rest, end))
    })
}

/// Gives each block of commands to `run`, and returns how many outputs it compared.
fn follow(page: &str, run: impl Fn(&str) -> Result<String>) -> Result<usize> {
    let (mut printed, mut compared) = (String::new(), 0);
    for block in page.split("\n```").skip(1).step_by(2) {
        match block.split_once('\n').context("an empty block")? {
            ("sh", commands) => printed = run(commands)?,
            ("text", text) => {
                let mut lines = printed.lines().rev();
                let is_next = |shown| lines.next().is_some_and(|line| is_like(line, shown));
                ensure!(
                    text.lines().rev().all(is_next),
                    "the page shows\n{text}\nbut it is\n{printed}"
                );
                compared += 1;
            }
            ("yaml" | "python", _) => {}
            (other, _) => bail!("a block of {other:?}: how is it followed?"),
        }
    }
    Ok(compared)
}

/// A user's shell in an empty home folder, with kubectl and Helm.
pub struct Shell<'a> {
    cluster: &'a Cluster,
    home: PathBuf,
    variables: Vec<(&'static str, String)>,
}

impl<'a> Shell<'a> {
    /// Creates a shell whose context has this namespace, and the namespace too.
    pub fn new(cluster: &'a Cluster, namespace: &str) -> Result<Self> {
        let home = cluster.folder().join(format!("home-{namespace}"));
        fs::create_dir_all(home.join(".local/bin"))?;
        fs::copy(cluster.kubeconfig(0), home.join(".kubeconfig"))?;
        let path = format!("{}/.local/bin:{}", home.display(), std::env::var("PATH")?);
        let helm = Helm::new(None)?;
        let variables = vec![
            ("PATH", path),
            ("HELM", helm.program().display().to_string()),
        ];
        let shell = Self {
            cluster,
            home,
            variables,
        };
        shell.install(&cluster.kubectl_path())?;
        shell.install(helm.program())?;
        tools::debian("jq")?;
        shell.run(&format!(
            "kubectl config set-context --current --namespace {namespace}
            [ {namespace} = default ] || kubectl create namespace {namespace}
            kubectl wait --for=create serviceaccount/default"
        ))?;
        Ok(shell)
    }

    /// Adds the files of the repository that pages name.
    pub fn in_a_clone(self) -> Result<Self> {
        for name in ["charts", "docs", "gitops", "sdk", "Cargo.lock"] {
            symlink(root().join(name), self.home.join(name))?;
        }
        Ok(self)
    }

    /// Puts a program on the PATH.
    pub fn install(&self, program: &Path) -> Result<()> {
        let name = program.file_name().context("no program")?;
        Ok(symlink(program, self.home.join(".local/bin").join(name))?)
    }

    /// Sets REGISTRY to the node's registry, and lets skopeo reach it without TLS.
    pub fn use_registry(&mut self) -> Result<()> {
        tools::debian("skopeo")?;
        let registry = self.cluster.node.as_ref().context("no node")?.registry();
        let folder = self.home.join(".config/containers");
        fs::create_dir_all(&folder)?;
        let config = format!("[[registry]]\nlocation = '{registry}'\ninsecure = true\n");
        fs::write(folder.join("registries.conf"), config)?;
        self.variables.push(("REGISTRY", registry));
        Ok(())
    }

    /// Runs commands, which must all succeed, and returns their output.
    pub fn run(&self, commands: &str) -> Result<String> {
        // A process in the background would keep pipes open.
        let [out, errors] = [".stdout", ".stderr"].map(|name| self.home.join(name));
        let status = Command::new("timeout")
            .args([LIMIT, "bash", "-euo", "pipefail", "-c", commands])
            .current_dir(&self.home)
            .envs(self.variables.clone())
            .env("HOME", &self.home)
            .env("KUBECONFIG", self.home.join(".kubeconfig"))
            .env("KUBECACHEDIR", self.cluster.folder().join("kubectl-cache"))
            .stdin(Stdio::null())
            .stdout(File::create(&out)?)
            .stderr(File::create(&errors)?)
            .status()?;
        let (out, errors) = (fs::read_to_string(out)?, fs::read_to_string(errors)?);
        ensure!(status.success(), "{commands}\n{status}\n{out}{errors}");
        Ok(out)
    }

    /// Follows a page, and returns how many outputs it compared.
    pub fn follow(&self, page: &str) -> Result<usize> {
        follow(page, |commands| self.run(commands))
            .or_else(|error| bail!("{error}\n{}", self.run(DIAGNOSIS).unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_fails_with_another_output() {
        let page = "\n```sh\nls\n```\n```text\na\nb\n```\n";
        let with = |output: &str| follow(page, |_| Ok(output.into())).ok();
        assert_eq!(with("more\na\nb\n"), Some(1));
        assert_eq!(["", "b\n", "a\nb\nc\n"].map(with), [None; 3]);
        follow(page, |_| bail!("exit status 1")).unwrap_err();
        follow("\n```bash\nls\n```", |_| Ok(String::new())).unwrap_err();
    }

    #[test]
    fn an_ellipsis_stands_for_any_text() {
        for (line, shown, same) in [
            ("a: 1", "a: 1", true),
            ("a: 12", "a: 1", false),
            ("[pod/hello-7c9-x2/app] hi", "[pod/hello-…/app] hi", true),
            ("[pod/other-7c9-x2/app] hi", "[pod/hello-…/app] hi", false),
            ("took 5 ms", "took …", true),
            ("a b c b d", "a … b d", true),
            ("a b c", "a … d", false),
        ] {
            assert_eq!(is_like(line, shown), same, "{line} {shown}");
        }
    }
}
