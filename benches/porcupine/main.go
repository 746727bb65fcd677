// Runs Porcupine on a history, to compare it with firedrill's own checker in `make bench`. The history consists of
// JSON lines, as `benches/check` writes them, or of the events of a key-value store, as in Porcupine's own test data.
// Prints the verdict, the checking time without reading the file, and the peak memory. To build it into a folder on
// the PATH: go build -o ~/.local/bin/porcupine .
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

type line struct {
	C  int    `json:"c"`
	K  int    `json:"k"`
	F  string `json:"f"`
	V  *int64 `json:"v"`
	V2 *int64 `json:"v2"`
	T0 int64  `json:"t0"`
	T1 *int64 `json:"t1"`
	S  string `json:"s"`
	// The values of an operation that has several.
	All  []int64 `json:"all"`
	Text string  `json:"text"`
}

func byKey(history []porcupine.Operation) [][]porcupine.Operation {
	keys := map[int][]porcupine.Operation{}
	for _, op := range history {
		k := op.Input.(line).K
		keys[k] = append(keys[k], op)
	}
	var parts [][]porcupine.Operation
	for _, part := range keys {
		parts = append(parts, part)
	}
	return parts
}

func read(path string) ([]porcupine.Operation, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var history []porcupine.Operation
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<30)
	calls := map[string]int64{}
	for time := int64(0); lines.Scan(); time++ {
		// For example: {:process 0, :type :ok, :f :append, :key "1", :value "v"}
		if event, isEvent := strings.CutPrefix(lines.Text(), "{:process "); isEvent {
			fields := strings.SplitN(event, " ", 9)
			if fields[2] == ":invoke," {
				calls[fields[0]] = time
				continue
			}
			key, _ := strconv.Atoi(strings.Trim(fields[6], `",`))
			op := line{K: key, F: strings.Trim(fields[4], ":,"), Text: strings.Trim(fields[8], `"}`)}
			history = append(history, porcupine.Operation{Input: op, Call: calls[fields[0]], Return: time})
			continue
		}
		var op line
		if err := json.Unmarshal(lines.Bytes(), &op); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, len(history)+1, err)
		}
		end := int64(math.MaxInt64)
		if op.S != "info" && op.T1 != nil {
			end = *op.T1
		}
		history = append(history, porcupine.Operation{ClientId: op.C, Input: op, Call: op.T0, Return: end})
	}
	return history, lines.Err()
}

// The memory that the Go runtime has mapped, in megabytes.
func memory() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64() / 1_000_000
}

func main() {
	timeout := flag.Duration("timeout", 10*time.Second, "how long judging may take")
	most := flag.Uint64("memory", 4000, "how many megabytes it may take")
	flag.Parse()
	history, err := read(flag.Arg(0))
	if err != nil || len(history) == 0 {
		fmt.Fprintln(os.Stderr, "porcupine: no history:", err)
		os.Exit(2)
	}
	model := modelOf(history[0].Input.(line).F)
	go func() {
		for {
			if taken := memory(); taken > *most {
				fmt.Printf("out of memory (%d MB)\n", taken)
				os.Exit(0)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	began := time.Now()
	result := porcupine.CheckOperationsTimeout(model, history, *timeout)
	took := time.Since(began)
	verdict := map[porcupine.CheckResult]string{
		porcupine.Ok: "valid", porcupine.Illegal: "invalid", porcupine.Unknown: "gave up",
	}
	fmt.Printf("%s, %.1f ms, %d MB\n", verdict[result], took.Seconds()*1e3, memory())
}
