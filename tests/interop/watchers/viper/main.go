// Prints the content that viper has read: at the start, and each time viper reports a change.
package main

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/fsnotify/fsnotify"
	"github.com/spf13/viper"
)

func main() {
	// Errors are printed as lines too, which the test does not expect.
	warnings := slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelWarn})
	config := viper.NewWithOptions(viper.WithLogger(slog.New(warnings)))
	config.SetConfigFile(os.Args[1])
	if err := config.ReadInConfig(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	printContent(config)
	config.OnConfigChange(func(fsnotify.Event) { printContent(config) })
	config.WatchConfig()
	fmt.Println("watches")
	select {}
}

// The file has a value and many copies of it. Truncated or mixed content does not.
func printContent(config *viper.Viper) {
	value, copies := config.GetString("value"), config.GetStringSlice("copies")
	for _, other := range copies {
		if other != value {
			fmt.Println("mixed:", value, other)
		}
	}
	fmt.Println("saw", value, len(copies))
}
