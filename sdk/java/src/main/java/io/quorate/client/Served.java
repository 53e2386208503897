package io.quorate.client;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;

/**
 * The locks, counters and queues for which the pod was seen to have the rights. An API server that
 * is starting answers 401, 403 and 404, so for these names such an answer is an outage.
 */
final class Served {
  private static final int MOST_SUBJECTS = 1024;

  private final Set<List<String>> subjects = new LinkedHashSet<>();

  synchronized void add(Request request) {
    List<String> subject = request.subject();
    if (subject.isEmpty()) {
      return;
    }
    subjects.remove(subject);
    subjects.add(subject);
    if (subjects.size() > MOST_SUBJECTS) {
      subjects.remove(subjects.iterator().next());
    }
  }

  synchronized boolean has(Request request) {
    return subjects.contains(request.subject());
  }

  /** Turns a problem into an outage, if it may be that of a starting API server. */
  QuorateException excuse(Request request, QuorateException problem) {
    // Leases are the sidecar's own, so an unknown lease is really gone.
    boolean isOfLease = request.method().equals("PUT") || request.method().equals("DELETE");
    boolean mayPass = problem.is("rejected") || problem.is("unknown") && !isOfLease;
    if (mayPass && has(request)) {
      return new UnavailableException(problem.kind(), problem.getMessage(), problem);
    }
    return problem;
  }
}
