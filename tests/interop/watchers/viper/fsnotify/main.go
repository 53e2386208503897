// Watches one file by its path, as is usual for a mounted ConfigMap: the watch ends when the file is
// deleted, and is then added again. Prints the file's value each time.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/fsnotify/fsnotify"
)

func main() {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		log.Fatal(err)
	}
	follow(watcher, os.Args[1])
	fmt.Println("watches")
	for event := range watcher.Events {
		if event.Has(fsnotify.Remove) {
			follow(watcher, os.Args[1])
		}
	}
}

func follow(watcher *fsnotify.Watcher, path string) {
	if err := watcher.Add(path); err != nil {
		log.Fatal(err)
	}
	var content struct{ Value string }
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &content)
	}
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("saw", content.Value)
}
