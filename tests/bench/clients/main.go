// Repeats an operation, and prints its records: PRIMITIVE NAME PAYLOAD MILLISECONDS ADDRESS...
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	quorate "github.com/quorate/quorate/sdk/go"
)

var begin = time.Now()

func main() {
	limit, err := time.ParseDuration(os.Args[4] + "ms")
	check(err)
	var clients sync.WaitGroup
	for number, address := range os.Args[5:] {
		clients.Add(1)
		go func() {
			defer clients.Done()
			repeat(number, quorate.NewAt(address), limit)
		}()
	}
	clients.Wait()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func repeat(number int, client *quorate.Client, limit time.Duration) {
	primitive, name, payload := os.Args[1], os.Args[2], []byte(os.Args[3])
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var start time.Duration
	record := func(value int64, err error) {
		check(err)
		end := time.Since(begin)
		fmt.Printf(`{"client": %d, "start": %f, "end": %f, "value": %d}`+"\n",
			number, start.Seconds()*1000, end.Seconds()*1000, value)
		if start = end; end > limit {
			stop()
		}
	}
	send := func() {
		_, err := client.Queue(name).Send(ctx, payload)
		check(err)
	}
	sendNext := func(context.Context, quorate.Message) error {
		if record(0, nil); ctx.Err() == nil {
			send()
		}
		return nil
	}
	for ctx.Err() == nil {
		switch primitive {
		case "counter":
			record(client.Counter(name).Add(ctx, 1))
		case "lock":
			record(0, client.WithLock(ctx, name, func(context.Context, quorate.Lock) error { return nil }))
		default:
			send()
			if err := client.Queue(name).Work(ctx, sendNext); ctx.Err() == nil {
				check(err)
			}
		}
	}
}
