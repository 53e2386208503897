// The driver does the tasks of the contract test with the client for Go: driver TASK NAME [VALUE].
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	quorate "github.com/quorate/quorate/sdk/go"
)

const workers, rounds = 3, 2

var client = quorate.New()

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	arguments := append(os.Args, "")
	err := perform(ctx, arguments[1], arguments[2], arguments[3])
	if problem := (*quorate.Error)(nil); errors.As(err, &problem) {
		fmt.Println("error", problem.Kind)
	}
	fmt.Fprintln(os.Stderr, err)
}

func toil(ctx context.Context, token uint64) error {
	fmt.Println("began", token)
	for quorate.Sleep(ctx, 200*time.Millisecond) {
		fmt.Println("work")
	}
	fmt.Println("stopped")
	return ctx.Err()
}

func show[T any](value T, err error) error {
	if err == nil {
		fmt.Println("result", value)
	}
	return err
}

func perform(ctx context.Context, task, name, value string) error {
	work := func(ctx context.Context, lock quorate.Lock) error { return toil(ctx, lock.Token) }
	switch task {
	case "lead":
		return client.Lead(ctx, name, work)
	case "hold":
		options := map[string][]quorate.LockOption{
			"shared": {quorate.Shared()}, "permits": {quorate.Permits(2)},
			"world": {quorate.ClusterQuorum("world")},
		}
		return client.WithLock(ctx, name, work, append(options[value], quorate.Wait(0))...)
	case "once":
		job := func(context.Context, quorate.Lock) error { return nil }
		return show("ran", client.WithLock(ctx, name, job, quorate.MinHold(time.Hour)))
	case "serve":
		return serve(ctx, name, value)
	case "outlast":
		return client.WithLock(ctx, name, func(_ context.Context, lock quorate.Lock) error {
			return work(ctx, lock)
		}, quorate.Shared())
	case "wind-down":
		return client.WithLock(ctx, name, func(ctx context.Context, lock quorate.Lock) error {
			return errors.Join(work(ctx, lock), work(context.Background(), lock))
		})
	case "contend":
		return contend(ctx, name)
	case "add":
		return show(client.Counter(name).Once(value).Add(ctx, 1))
	case "send":
		return show(client.Queue(name).SendOnce(ctx, value, []byte{0xff, 0}))
	case "submit":
		sent, err := client.Queue(name).Submit(ctx, value, []byte("once"))
		return show(sent.Duplicate, err)
	case "schedule":
		return show(client.Queue(name).After(time.Hour).Send(ctx, []byte("scheduled")))
	case "limited":
		hang := func(ctx context.Context, m quorate.Message) error { return toil(ctx, m.Token) }
		return client.Queue(name).Limit(time.Second).Work(ctx, hang)
	case "finish":
		// The work ends just after the shutdown has begun, and fails if its own context has ended.
		return client.Queue(name).Work(ctx, func(own context.Context, _ quorate.Message) error {
			fmt.Println("began")
			<-ctx.Done()
			return own.Err()
		})
	case "consume":
		return client.Queue(name).Work(ctx, func(ctx context.Context, m quorate.Message) error {
			if value == "quiet" {
				_ = toil(ctx, m.Token)
				return nil
			}
			if value == "slow" {
				return toil(ctx, m.Token)
			}
			fmt.Printf("message %d %x\n", m.Attempts, m.Payload)
			if string(m.Payload) == "flaky" && m.Attempts == 1 {
				return errors.New("the database is down")
			}
			if string(m.Payload) == "poison" {
				panic("a bug")
			}
			if string(m.Payload) == "early" {
				return fmt.Errorf("not yet: %w", quorate.RetryAfter(2*time.Hour, nil))
			}
			return nil
		})
	case "follow":
		return client.Follow(ctx, name, func(config quorate.Config) error {
			if text := string(config.Files["a.yaml"]); strings.Contains(text, "bad") {
				return errors.New(text)
			}
			fmt.Printf("config %x %x\n", config.Files["a.yaml"], config.Files["b/c.yaml"])
			return nil
		})
	case "watch":
		return client.Watch(ctx, name, func(config quorate.Config) {
			fmt.Printf("config %x %x\n", config.Files["a.yaml"], config.Files["b/c.yaml"])
		})
	}
	return errors.New("no such task")
}

// serve runs a job until the file exists, and lives on afterwards.
func serve(ctx context.Context, name, file string) error {
	job := func(ctx context.Context, _ quorate.Lock) error {
		fmt.Println("began")
		for quorate.Sleep(ctx, 50*time.Millisecond) {
			if _, err := os.Stat(file); err == nil {
				break
			}
		}
		return nil
	}
	err := show("closed", client.WithLock(ctx, name, job, quorate.TTL(time.Hour)))
	<-ctx.Done()
	return err
}

func contend(ctx context.Context, name string) (err error) {
	counter, results := client.Counter(name), make(chan error)
	increment := func(ctx context.Context, lock quorate.Lock) error {
		value, err := counter.Get(ctx)
		if err != nil {
			return err
		}
		isSet, err := counter.CompareAndSet(ctx, value, value+1)
		if isSet {
			fmt.Println("set", value, lock.Token)
		}
		return err
	}
	for range workers {
		go func() {
			for range rounds {
				results <- client.WithLock(ctx, name, increment)
			}
		}()
	}
	for range workers * rounds {
		err = errors.Join(err, <-results)
	}
	return err
}
