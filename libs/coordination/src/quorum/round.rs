//! A round of requests to the members, which ends as soon as their replies allow a conclusion.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::{Instant, sleep, sleep_until};

use super::{Accepted, AcceptorReply, AcceptorState, HigherPromise, Member, Value, majority_of};
use crate::Register;

/// How long the other members get at least, once a majority has replied without a conclusion.
const LEAST_PATIENCE: Duration = Duration::from_millis(50);

/// The members that replied first. A stable leader asks only them.
#[derive(Clone, Default)]
pub(super) struct FastQuorum {
    members: Vec<usize>,
    /// The members that were not asked.
    pub unasked: Vec<usize>,
    /// How long their replies took.
    took: Duration,
}

impl FastQuorum {
    /// Returns how long to wait for these members before the others are asked too.
    fn hedge_delay(&self) -> Duration {
        (self.took * 3).max(Duration::from_millis(10))
    }
}

/// Reasons why a round has no conclusion.
pub(super) enum RoundError<S> {
    /// The register has new members, and one of them has this state.
    Moved(Box<AcceptorState<S>>),
    /// Another proposer has this round or a higher one.
    Outbid(u64),
    /// Too few members replied, for this reason.
    Silent(String),
    /// So many members deny the request that no majority is left.
    Denied { why: String, by_all: bool },
}

/// Sends requests to members, and passes each that agrees to `conclude`, with its accepted value.
/// Requests still under way after the conclusion continue, so that slow members catch up. If there
/// is a fast quorum, the other members are asked only when one of it declines or is late.
pub(super) async fn run<S: Value, R: Register, T, F>(
    members: &[Arc<Member<S, R>>],
    fast: Option<&FastQuorum>,
    ask: impl Fn(Arc<Member<S, R>>) -> F,
    mut conclude: impl FnMut(usize, Option<Accepted<S>>) -> Option<T>,
) -> Result<(T, FastQuorum), RoundError<S>>
where
    F: Future<Output = AcceptorReply<S>> + Send + 'static,
{
    let began = Instant::now();
    let call = |number: usize| {
        let answer = ask(Arc::clone(&members[number]));
        tokio::spawn(async move { (number, answer.await) })
    };
    let (first, mut unasked): (Vec<usize>, Vec<usize>) = (0..members.len())
        .partition(|number| fast.is_none_or(|fast| fast.members.contains(number)));
    let mut answers: FuturesUnordered<_> = first.into_iter().map(call).collect();
    let mut late = pin!(sleep(fast.map_or(Duration::ZERO, FastQuorum::hedge_delay)));
    let (mut agreed, mut outbid, mut silent) = (Vec::new(), None, Vec::new());
    let (mut denials, mut refusals, mut give_up) = (0, 0, None);
    while !answers.is_empty() || !unasked.is_empty() {
        // A majority disagrees. Another round settles that, and is sooner over than the time limit
        // of a member that is silent.
        if give_up.is_none() && agreed.len() + refusals >= majority_of(members.len()) {
            give_up = Some(Instant::now() + began.elapsed().max(LEAST_PATIENCE));
        }
        let ended = tokio::select! {
            biased;
            // A task is cancelled only when the whole process ends.
            ended = answers.next() => ended.and_then(Result::ok),
            () = &mut late, if !unasked.is_empty() => None,
            () = sleep_until(give_up.unwrap_or(began)), if give_up.is_some() && unasked.is_empty() => break,
        };
        let vote = match ended {
            Some((number, AcceptorReply::Has(accepted))) => Some((number, accepted)),
            Some((number, AcceptorReply::Accepted)) => Some((number, None)),
            Some((_, AcceptorReply::Refused(HigherPromise(ballot)))) => {
                outbid = outbid.max(Some(ballot.round));
                refusals += 1;
                None
            }
            Some((number, AcceptorReply::Silent(why))) => {
                silent.push(format!("{}: {why}", members[number].name));
                None
            }
            Some((number, AcceptorReply::Denied(why))) => {
                silent.push(format!("{}: {why}", members[number].name));
                denials += 1;
                None
            }
            // One such reply is enough: a member joins new members only after the old ones have
            // chosen them.
            Some((_, AcceptorReply::Moved(there))) => return Err(RoundError::Moved(there)),
            None => None,
        };
        let Some((number, accepted)) = vote else {
            answers.extend(unasked.drain(..).map(call));
            continue;
        };
        agreed.push(number);
        if let Some(concluded) = conclude(number, accepted) {
            let by = FastQuorum {
                members: agreed,
                unasked,
                took: began.elapsed(),
            };
            return Ok((concluded, by));
        }
    }
    let (good, all, needed) = (agreed.len(), members.len(), majority_of(members.len()));
    let why = format!(
        "{good} of {all} members answer, and {needed} are needed: {}",
        silent.join("; ")
    );
    Err(match outbid {
        _ if all - denials < needed => RoundError::Denied {
            why,
            by_all: denials == all,
        },
        Some(round) => RoundError::Outbid(round),
        // A majority replied, but without a common result.
        None if good >= needed => RoundError::Outbid(0),
        None => RoundError::Silent(why),
    })
}
