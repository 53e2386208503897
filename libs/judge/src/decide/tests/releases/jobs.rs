//! Jobs that start while a change is pending.

use super::{starts::two_steps, *};
use crate::observed::{
    health::Lifetime,
    jobs::{JobPod, JobState},
};

impl Web {
    /// The pod of a Job is created. The name of its image is that of a pod spec.
    fn job(&mut self, name: &str, image: &str) -> &mut Self {
        let uid = format!("{name}-pod");
        self.inputs.pods.row_of(&uid, &uid).job = Some(JobPod {
            uid: uid.clone(),
            job: name.into(),
            job_name: name.into(),
            spec: name.trim_end_matches(char::is_numeric).into(),
            images: vec![image.into()],
            ..JobPod::default()
        });
        self.after(0)
    }

    /// It has started on this revision, and is in this state.
    fn run(&mut self, name: &str, revision: i64, state: JobState) -> &mut Self {
        let now = self.now();
        let pod = self
            .inputs
            .pods
            .rows
            .iter_mut()
            .filter_map(|row| row.job.as_mut())
            .find(|pod| pod.job == name)
            .unwrap();
        (pod.state, pod.started_at, pod.files) = (state, Some(now), Some((revision, now)));
        self.after(1)
    }

    /// The revision of the candidate that a Job gets.
    fn gives(&self, name: &str) -> Option<i64> {
        let job = self.head.rollout_state.health.jobs.get(name)?;
        Some(job.candidate.as_ref().filter(|_| job.gets_change)?.revision)
    }
}

#[test]
fn the_first_job_and_a_new_image_get_the_change() {
    let mut web = Web::new(&two_steps());
    web.job("backup1", "tools")
        .run("backup1", 1, JobState::Succeeded);
    web.write("new")
        .job("migrate", "a")
        .job("backup2", "tools")
        .job("seed", "b");
    let given = ["migrate", "backup2", "seed"].map(|name| web.gives(name));
    assert_eq!(given, [Some(2), None, Some(2)]);
    let warnings = web.run("backup2", 1, JobState::Succeeded).warnings();
    assert!(
        matches!(&warnings[..], [only] if only.starts_with("Job backup2 has started on the files"))
    );

    web.inputs.control.promote = Some(2);
    assert_eq!(web.after(1).warnings().len(), 1);
    assert_eq!(
        web.job("backup3", "tools").warnings(),
        [""; 0],
        "it has run again"
    );
}

#[test]
fn a_crowd_of_jobs_leaves_one_record() {
    let mut web = Web::new(&two_steps());
    web.write("new");
    for number in 0..50 {
        let name = format!("worker{number}");
        web.job(&name, "a")
            .run(&name, 1 + i64::from(number == 0), JobState::Succeeded);
    }
    assert_eq!(web.head.rollout_state.health.jobs.len(), 2);
    assert_eq!(web.warnings().len(), 1);
}

#[test]
fn a_job_keeps_a_change_that_other_pods_reject_and_the_status_names_it() {
    let mut web = Web::new(&two_steps());
    web.write("new")
        .job("migrate", "a")
        .run("migrate", 2, JobState::Running);
    assert_eq!(web.warnings(), [""; 0]);
    assert!(web.after(2).refuse(2).is_rolled_back());
    assert_eq!(web.gives("migrate"), Some(2));
    assert!(web.warnings()[0].starts_with("Job migrate has run with a change that was then"));
    // The verdict belongs to the program that gave it.
    web.job("same", "a").job("other", "b");
    assert_eq!((web.gives("same"), web.gives("other")), (None, Some(2)));
    assert_eq!(web.after(200).job("late", "c").gives("late"), None);
}

#[test]
fn a_job_that_fails_is_named_and_gets_the_correction() {
    let mut web = Web::new(&two_steps());
    web.write("new")
        .job("migrate", "b")
        .run("migrate", 2, JobState::Retrying);
    assert!(web.warnings()[0].contains("`kubectl logs job/migrate -n shop`"));
    assert_eq!(web.write("corrected").gives("migrate"), Some(3));
    assert_eq!(
        web.run("migrate", 3, JobState::Succeeded).warnings(),
        [""; 0]
    );
}

#[test]
fn the_rules_of_a_user_keep_the_change_from_a_job_with_a_warning() {
    let mut paused = Web::new(&canary(&json!([{"pods": 1}, {"pause": {}}])));
    assert_eq!(
        paused.write("new").job("migrate", "b").gives("migrate"),
        None
    );
    assert_eq!(paused.warnings().len(), 1);

    let mut aborted = Web::new(&two_steps());
    aborted
        .write("new")
        .job("migrate", "b")
        .inputs
        .control
        .abort = Some(2);
    assert_eq!(aborted.after(1).gives("migrate"), None);
}

#[test]
fn a_job_judges_a_step_only_without_serving_pods() {
    let published = |has_serving_pods: bool| {
        let mut web = Web::new(&one_step());
        if !has_serving_pods {
            web.delete("a1").delete("a2");
        }
        web.write("new")
            .job("migrate", "b")
            .start("migrate-pod", 2)
            .serve("migrate-pod");
        let health = &mut web.pod("migrate-pod").health;
        (health.template, health.workload, health.lifetime) = (None, "".into(), Lifetime::Job);
        web.run("migrate", 2, JobState::Running).after(3).after(25);
        web.published().to_owned()
    };
    assert_eq!((&*published(true), &*published(false)), ("old", "new"));
}

#[test]
fn under_the_default_steps_a_crowd_of_jobs_starts_on_the_change_without_a_write() {
    let mut web = Web::new(&Value::Null);
    web.write("new").after(3).job("worker0", "a");
    let before = web.head.clone();
    assert!(
        before
            .rollout_state
            .health
            .turnover
            .as_ref()
            .unwrap()
            .is_open()
    );
    for number in 1..50 {
        web.job(&format!("worker{number}"), "a");
    }
    assert_eq!(web.head, before);
    assert_eq!(
        web.run("worker7", 2, JobState::Succeeded).warnings(),
        [""; 0]
    );
    let warnings = web.run("worker8", 1, JobState::Succeeded).warnings();
    assert!(warnings[0].starts_with("Job worker8 has started on the files"));
}

#[test]
fn a_job_that_has_failed_for_good_is_not_the_first_job_of_the_next_change() {
    for (rollout, is_deleted) in [
        (two_steps(), true),
        (two_steps(), false),
        (Value::Null, true),
    ] {
        let mut web = Web::new(&rollout);
        web.write("typo")
            .job("migrate1", "a")
            .run("migrate1", 2, JobState::Failed);
        if is_deleted {
            web.delete("migrate1-pod");
        }
        web.write("corrected").job("migrate2", "a");
        assert_eq!(web.gives("migrate2"), Some(3), "{rollout}");
        let warnings = web.run("migrate2", 3, JobState::Succeeded).warnings();
        assert_eq!(warnings, [""; 0], "{rollout}");
    }
}
