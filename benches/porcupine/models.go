package main

import (
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"
)

// The value of a register that was never written.
const nothing = math.MinInt64

// The length of an encoded value. A list of values is a string, so that states can be compared.
const width = 8

// The model that has an operation of this name.
func modelOf(name string) porcupine.Model {
	switch name {
	case "r", "w", "cas":
		return model(int64(nothing), register)
	case "rmw", "add", "sum":
		return model(int64(0), number)
	case "store", "load":
		return model([10]int64{}, registers)
	case "get", "put", "append":
		return model("", text)
	case "publish", "fetch":
		return model("", log)
	default:
		return model("", container)
	}
}

func model[State comparable](initial State, step func(State, line) (bool, State)) porcupine.Model {
	seed := maphash.MakeSeed()
	return porcupine.Model{
		Hash:      func(state any) uint64 { return maphash.Comparable(seed, state.(State)) },
		Partition: byKey,
		Init:      func() any { return initial },
		Step:      func(state, input, _ any) (bool, any) { return step(state.(State), input.(line)) },
	}
}

func encode(values ...int64) string {
	var bytes []byte
	for _, value := range values {
		bytes = binary.BigEndian.AppendUint64(bytes, uint64(value))
	}
	return string(bytes)
}

func register(held int64, op line) (bool, int64) {
	switch {
	case op.F == "r" && op.V == nil:
		return op.S == "info" || held == nothing, held
	case op.F == "r":
		return op.S == "info" || held == *op.V, held
	case op.F == "w":
		return true, *op.V
	case op.S == "fail":
		return held != *op.V, held
	case held == *op.V:
		return true, *op.V2
	default:
		return op.S == "info", held
	}
}

// A counter, a semaphore, a lock, a read-modify-write register, or one element of a set.
func number(held int64, op line) (bool, int64) {
	switch op.F {
	case "add":
		return held+*op.V >= 0, held + *op.V
	case "sum":
		return held == *op.V, held
	default:
		return held == *op.V, *op.V2
	}
}

func registers(held [10]int64, op line) (bool, [10]int64) {
	used := held[*op.V:][:len(op.All)]
	if op.F == "store" {
		copy(used, op.All)
	}
	return slices.Equal(used, op.All), held
}

func text(held string, op line) (bool, string) {
	switch op.F {
	case "get":
		return held == op.Text, held
	case "put":
		return true, op.Text
	default:
		return true, held + op.Text
	}
}

func log(held string, op line) (bool, string) {
	if op.F == "fetch" {
		return held[min(len(held), width*int(*op.V)):] == encode(op.All...), held
	}
	if len(held) != width*int(*op.V2) {
		return false, held
	}
	return true, held + encode(*op.V)
}

// A queue, a stack or a priority queue. The value that is taken next comes first.
func container(held string, op line) (bool, string) {
	if op.V == nil {
		return held == "", held
	}
	value := encode(*op.V)
	switch op.F {
	case "enq":
		return true, held + value
	case "push":
		return true, value + held
	case "insert":
		at := 0
		for at < len(held) && held[at:at+width] > value {
			at += width
		}
		return true, held[:at] + value + held[at:]
	default:
		rest, found := strings.CutPrefix(held, value)
		return found, rest
	}
}
