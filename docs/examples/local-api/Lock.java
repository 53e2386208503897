// Runs a job under the lock "nightly", and interrupts it before the lock can expire.
// Start it with `java Lock.java`, in Java 11 or newer.

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.FutureTask;
import java.util.regex.Pattern;

public class Lock {
    static final String URL = System.getenv().getOrDefault("QUORATE_URL", "http://localhost:8082");
    /** The time that the job has for stopping. */
    static final long GRACE_MS = 3000;

    interface Job {
        void run(long token) throws Exception;
    }

    public static void main(String[] arguments) throws Exception {
        withLock("nightly", token -> {
            for (int step = 0; step < 3; step++) {
                System.out.println("step " + step + " under token " + token);
                Thread.sleep(100);
            }
        });
    }

    static void withLock(String name, Job job) throws Exception {
        String granted = ask("POST", name, 75_000, "{\"wait\": 60, \"ttl\": 15}");
        String lease = name + "/" + field(granted, "lease");
        long deadline;
        // A grant after a wait may have little time left, until the sidecar has renewed it.
        while ((deadline = renew(lease, now() + 15_000)) - now() < 2000) {
            Thread.sleep(200);
        }
        var result = new FutureTask<Void>(() -> {
            job.run(Long.parseLong(field(granted, "token")));
            return null;
        });
        var worker = new Thread(result);
        worker.start();
        try {
            for (worker.join(500); worker.isAlive(); worker.join(500)) {
                deadline = renew(lease, deadline);
            }
            result.get();
        } catch (IOException error) {
            throw new IOException("the lock is lost", error);
        } finally {
            worker.interrupt();
            worker.join(GRACE_MS / 2);
            if (worker.isAlive()) {
                System.err.println("the lock is lost, and the job ignores its interruption");
                Runtime.getRuntime().halt(1);
            }
            try {
                ask("DELETE", lease, 2000, null);
            } catch (IOException error) {
                System.err.println("the lock is left to expire");
            }
        }
    }

    /** Returns until when the job may go on. validFor counts from before the request. */
    static long renew(String lease, long deadline) throws IOException {
        long asked = now();
        if (asked >= deadline) {
            throw new IOException("it was not renewed in time");
        }
        String renewed = ask("PUT", lease, (int) (deadline - asked), null);
        return asked + (long) (Double.parseDouble(field(renewed, "validFor")) * 1000) - GRACE_MS;
    }

    static long now() {
        return System.nanoTime() / 1_000_000;
    }

    static String ask(String method, String path, int limitMs, String body) throws IOException {
        var call = (HttpURLConnection) URI.create(URL + "/v1/locks/" + path).toURL().openConnection();
        call.setRequestMethod(method);
        call.setConnectTimeout(limitMs);
        call.setReadTimeout(limitMs);
        if (body != null) {
            call.setRequestProperty("Content-Type", "application/json");
            call.setDoOutput(true);
            call.getOutputStream().write(body.getBytes(StandardCharsets.UTF_8));
        }
        try (var answer = call.getInputStream()) {
            return new String(answer.readAllBytes(), StandardCharsets.UTF_8);
        } catch (IOException error) {
            var problem = call.getErrorStream();
            throw problem == null
                ? error
                : new IOException(new String(problem.readAllBytes(), StandardCharsets.UTF_8));
        }
    }

    /** Stands in for your JSON library. */
    static String field(String json, String name) throws IOException {
        var found = Pattern.compile("\"" + name + "\":\"?([^\",}]+)").matcher(json);
        if (!found.find()) {
            throw new IOException("the response has no " + name);
        }
        return found.group(1);
    }
}
