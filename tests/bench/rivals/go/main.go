// clients repeats one operation of a rival, in clients with a connection each.
//
//	clients RIVAL-PRIMITIVE ADDRESS CLIENTS MILLISECONDS
//
// It prints a line for each operation: [client, start in ms, end in ms, new value of a counter].
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/retry"
)

// An operation returns the new value of a counter, and else 0.
type operation func() int

var (
	ctx   = context.Background()
	held  atomic.Bool
	kinds = map[string]func(address, name string) operation{
		"client-go-counter": configMapCounter,
		"etcd-counter":      etcdCounter,
		"etcd-lock":         etcdLock,
		"redis-counter":     redisCounter,
		"redis-lock":        redisLock,
	}
)

func main() {
	if len(os.Args) != 5 || kinds[os.Args[1]] == nil {
		log.Fatal("usage: clients RIVAL-PRIMITIVE ADDRESS CLIENTS MILLISECONDS")
	}
	var operations []operation
	for range must(strconv.Atoi(os.Args[3])) {
		operations = append(operations, kinds[os.Args[1]](os.Args[2], os.Args[1]+os.Args[3]))
	}
	begin, limit := time.Now(), must(strconv.ParseFloat(os.Args[4], 64))
	now := func() float64 { return time.Since(begin).Seconds() * 1e3 }
	lines := make([]strings.Builder, len(operations))
	var all sync.WaitGroup
	for client, operate := range operations {
		all.Go(func() {
			for start := now(); start < limit; start = now() {
				value := operate()
				fmt.Fprintf(&lines[client], "[%d,%.3f,%.3f,%d]\n", client, start, now(), value)
			}
		})
	}
	all.Wait()
	for client := range lines {
		fmt.Print(lines[client].String())
	}
}

func configMapCounter(kubeconfig, name string) operation {
	config := must(clientcmd.BuildConfigFromFlags("", kubeconfig))
	// The default would allow five requests a second.
	config.QPS = -1
	// Clients with equal settings would share a connection.
	config.Dial = (&net.Dialer{}).DialContext
	maps := core.NewForConfigOrDie(config).ConfigMaps("default")
	first := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if _, err := maps.Create(ctx, first, metav1.CreateOptions{}); !errors.IsAlreadyExists(err) {
		check(err)
	}
	return func() (value int) {
		for {
			err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
				object := must(maps.Get(ctx, name, metav1.GetOptions{}))
				value = successor(object.Data["n"])
				object.Data = map[string]string{"n": strconv.Itoa(value)}
				_, err := maps.Update(ctx, object, metav1.UpdateOptions{})
				return err
			})
			if !errors.IsConflict(err) {
				return must(value, err)
			}
		}
	}
}

func etcdCounter(address, name string) operation {
	client := must(etcd.NewFromURL(address))
	return func() (value int) {
		must(concurrency.NewSTM(client, func(stm concurrency.STM) error {
			value = successor(stm.Get(name))
			stm.Put(name, strconv.Itoa(value))
			return nil
		}))
		return value
	}
}

func etcdLock(address, name string) operation {
	mutex := concurrency.NewMutex(must(concurrency.NewSession(must(etcd.NewFromURL(address)))), name)
	return func() int {
		check(mutex.Lock(ctx))
		hold()
		return must(0, mutex.Unlock(ctx))
	}
}

func redisCounter(address, name string) operation {
	client := redis.NewClient(&redis.Options{Addr: address})
	return func() int { return int(must(client.Incr(ctx, name).Result())) }
}

func redisLock(address, name string) operation {
	pool := goredis.NewPool(redis.NewClient(&redis.Options{Addr: address}))
	// By default, a client gives up after 32 tries.
	mutex := redsync.New(pool).NewMutex(name, redsync.WithTries(1000))
	return func() int {
		check(mutex.Lock())
		hold()
		must(mutex.Unlock())
		return 0
	}
}

func hold() {
	if held.Swap(true) {
		log.Fatal("two clients hold the lock")
	}
	runtime.Gosched()
	held.Store(false)
}

// successor takes an empty text as 0.
func successor(number string) int {
	return must(strconv.Atoi("0"+number)) + 1
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
