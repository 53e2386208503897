// elect runs client-go's leader election, to compare it and to combine it with Quorate's.
//
//	elect candidate   takes part until it is killed; prints JSON lines while it is the leader
//	elect handovers   several candidates in one process; the leader resigns repeatedly; prints milliseconds per line
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

var (
	lease    = flag.String("lease", "elected", "the Lease, in namespace default")
	identity = flag.String("identity", "", "of the candidate")
	duration = flag.Duration("duration", 15*time.Second, "LeaseDuration; the others in client-go's own proportion to it")
	// A negative control for tests that detect two concurrent leaders.
	alwaysLead = flag.Bool("always-lead", false, "leads without the Lease")
	candidates = flag.Int("candidates", 2, "of handovers")
	number     = flag.Int("number", 10, "of handovers")
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 {
		log.Fatal("usage: elect candidate|handovers [flags]")
	}
	if err := flag.CommandLine.Parse(os.Args[2:]); err != nil {
		log.Fatal(err)
	}
	switch os.Args[1] {
	case "candidate":
		candidate()
	case "handovers":
		handovers()
	default:
		log.Fatalf("elect %s: there is no such command", os.Args[1])
	}
}

func client() *kubernetes.Clientset {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	return kubernetes.NewForConfigOrDie(config)
}

func config(client *kubernetes.Clientset, identity string, led func(context.Context), stopped func()) leaderelection.LeaderElectionConfig {
	return leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Name: *lease, Namespace: "default"},
			Client:     client.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: identity},
		},
		LeaseDuration: *duration, RenewDeadline: *duration * 2 / 3, RetryPeriod: *duration * 2 / 15, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: led, OnStoppedLeading: stopped},
	}
}

// leaderReport has a time at which the candidate was the leader, in nanoseconds of CLOCK_BOOTTIME.
type leaderReport struct {
	Who string `json:"who"`
	At  int64  `json:"at"`
}

// sinceBoot reads CLOCK_BOOTTIME.
func sinceBoot() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		log.Fatal(err)
	}
	return time.Duration(now.Nano())
}

// candidate takes part in an election, and resigns on SIGTERM. The leader prints a line every few
// milliseconds, so that its last line shows when it was killed.
func candidate() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	lead := func(leading context.Context) {
		lines := json.NewEncoder(os.Stdout)
		last := sinceBoot()
		for leading.Err() == nil {
			now := sinceBoot()
			// client-go does not notice that the process stood still, and may have lost the Lease.
			if now-last > *duration/6 && !*alwaysLead {
				<-leading.Done()
				return
			}
			last = now
			// Reads the clock first: a process that is stopped between these lines must not claim a later
			// time.
			if leading.Err() == nil {
				if err := lines.Encode(leaderReport{Who: *identity, At: now.Nanoseconds()}); err != nil {
					log.Fatal(err)
				}
			}
			time.Sleep(2 * time.Millisecond)
		}
	}
	if *alwaysLead {
		lead(running)
		return
	}
	client := client()
	for running.Err() == nil {
		leaderelection.RunOrDie(running, config(client, *identity, lead, func() {}))
	}
}

// handovers measures the time from a leader's resignation until another candidate leads.
func handovers() {
	type leader struct {
		who    int
		at     time.Time
		resign context.CancelFunc
	}
	leaders := make(chan leader, *candidates)
	var all sync.WaitGroup
	running, stop := context.WithCancel(context.Background())
	again := make([]chan struct{}, *candidates)
	for who := range *candidates {
		client := client()
		again[who] = make(chan struct{}, 1)
		all.Go(func() {
			for running.Err() == nil {
				term, resign := context.WithCancel(running)
				lead := func(context.Context) { leaders <- leader{who, time.Now(), resign} }
				leaderelection.RunOrDie(term, config(client, fmt.Sprint("c", who), lead, func() {}))
				resign()
				// Resigns only after another candidate leads.
				select {
				case <-again[who]:
				case <-running.Done():
				}
			}
		})
	}
	present := <-leaders
	for n := range *number {
		// By now, all other candidates are waiting, each at a random time before its next retry.
		time.Sleep(*duration/5 + time.Duration(n*137%1000)*time.Millisecond)
		began := time.Now()
		present.resign()
		before := present.who
		present = <-leaders
		again[before] <- struct{}{}
		fmt.Printf("%.3f\n", float64(present.at.Sub(began).Microseconds())/1e3)
	}
	stop()
	// Candidates stop at their next retry at the latest.
	go func() {
		for range leaders {
		}
	}()
	all.Wait()
}
