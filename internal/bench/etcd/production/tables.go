package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// The tables are in Markdown, exactly as they appear in docs/benchmarks.md.

func (r results) tables() []string {
	return []string{r.loadTable(), r.sharedTable(), r.fleetTable(), r.holdersTable(), r.securityTable(), r.powerLossTable()}
}

func (r results) loadTable() string {
	table := heading("Route", "Median at 200/s", "99% at 200/s", "Median at 1,000/s", "99% at 1,000/s", "Maximum pairs/s")
	for _, name := range compared {
		low, high := r[name].Loads.at(lowRate), r[name].Loads.at(highRate)
		table += row(name, ms(low.p50), ms(low.p99), ms(high.p50), ms(high.p99), rounded(median(r[name].Loads.at(unlimited).perSecond)))
	}
	return table
}

func (r results) sharedTable() string {
	table := heading("Connected to", "Median at 1,000/s", "99% at 1,000/s", "Maximum pairs/s", "Ratio to etcd's maximum")
	etcd := median(r[viaEtcd].Loads.at(unlimited).perSecond)
	for _, name := range comparedShared {
		high, maximum := r[name].Loads.at(highRate), median(r[name].Loads.at(unlimited).perSecond)
		table += row(name, ms(high.p50), ms(high.p99), rounded(maximum), rounded(maximum/etcd))
	}
	return table
}

func (r results) fleetTable() string {
	table := heading("Fleet", "Median at 200/s", "99% at 200/s", "Maximum pairs/s", "Slowest round", "Fastest round")
	for _, name := range comparedFleets {
		low, rounds := r[name].Fleet.at(lowRate), r[name].Fleet.at(unlimited).perSecond
		table += row(name, ms(low.p50), ms(low.p99), rounded(median(rounds)), rounded(slices.Min(rounds)), rounded(slices.Max(rounds)))
	}
	return table
}

func (r results) holdersTable() string {
	table := heading("Holders", "Share of one CPU", "Memory", "Added memory per holder", "Locks lost")
	for _, name := range comparedHolders {
		var cpu, megabytes, kilobytesEach []float64
		lost := 0
		for _, f := range r[name].Holders {
			cpu = append(cpu, f.CPU)
			megabytes = append(megabytes, float64(f.Memory)/1e6)
			kilobytesEach = append(kilobytesEach, float64(f.Memory-f.EmptyMemory)/1e3/float64(f.Holders))
			lost += f.Lost
		}
		table += row(name, rounded(median(cpu))+"%", rounded(median(megabytes))+" MB", rounded(median(kilobytesEach))+" KB", fmt.Sprint(lost))
	}
	return table
}

func (r results) securityTable() string {
	table := heading("Route", "Maximum pairs/s", "Slowest round", "Fastest round")
	for _, name := range []string{viaLeader, withoutTLS} {
		rounds := r[name].Loads.at(unlimited).perSecond
		table += row(name, rounded(median(rounds)), rounded(slices.Min(rounds)), rounded(slices.Max(rounds)))
	}
	return table
}

func (r results) powerLossTable() string {
	table := heading("Route", "Median pause", "Longest pause", "Locks lost")
	for _, name := range compared {
		pauses := r[name].pauses()
		table += row(name, rounded(median(pauses))+" s", rounded(slices.Max(pauses))+" s", fmt.Sprintf("%d of %d", r[name].lostLocks(), len(pauses)))
	}
	return table
}

// ms formats the median of the latencies of all rounds.
func ms(rounds []float64) string { return rounded(median(rounds)) + " ms" }

func heading(cells ...string) string {
	return row(cells...) + row(slices.Repeat([]string{"---"}, len(cells))...)
}

func row(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// rounded formats a value with at most two significant digits, because further digits are noise.
func rounded(value float64) string {
	if value < 9.95 {
		return fmt.Sprintf("%.1f", value)
	}
	unit := math.Pow(10, math.Floor(math.Log10(value))-1)
	return message.NewPrinter(language.English).Sprintf("%.0f", math.Round(value/unit)*unit)
}
