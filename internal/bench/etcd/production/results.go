package main

import (
	"encoding/json"
	"math"
	"os"
	"slices"

	"holdfast/internal/bench"
)

// These are the names of the routes.
const (
	viaLeader    = "Holdfast, leader"
	viaFollower  = "Holdfast, follower"
	viaRedisPort = "Holdfast, Redis port"
	viaEtcd      = "etcd"
	withoutTLS   = "Holdfast, leader, no TLS or tokens"
	viaAllNodes  = "Holdfast, Go client"

	viaRedisLeader   = "Redis port of the leader"
	viaRedisFollower = "Redis port of a follower"
)

// compared lists the rows of the tables and of the chart.
var compared = []string{viaLeader, viaFollower, viaRedisPort, viaEtcd}

// comparedFleets lists the rows of the fleet table.
var comparedFleets = []string{viaAllNodes, viaRedisPort, viaEtcd}

// comparedShared lists the rows of the table for one shared Redis connection.
var comparedShared = []string{viaRedisLeader, viaRedisFollower}

// comparedHolders lists the rows of the table of idle holders.
var comparedHolders = []string{viaAllNodes, viaEtcd}

// These are the measured rates, in pairs per second.
const (
	lowRate   = 200
	highRate  = 1000
	unlimited = 0
)

// results holds the measurements of all rounds, by route.
type results map[string]*measurements

type measurements struct {
	Loads     samples     `json:"loads,omitempty"` // all callers share one client
	Fleet     samples     `json:"fleet,omitempty"` // each caller has its own client
	Holders   []footprint `json:"holders,omitempty"`
	PowerLoss []outcome   `json:"power_loss,omitempty"`
}

// sample is the result of one load in one round.
type sample struct {
	Rate       int     `json:"rate"`
	PerSecond  float64 `json:"pairs_per_second"`
	P50        float64 `json:"lock_p50_ms"`
	P99        float64 `json:"lock_p99_ms"`
	Failed     int     `json:"failed,omitempty"`
	Overloaded bool    `json:"overloaded,omitempty"`
}

type samples []sample

func (all *samples) add(r bench.Result) {
	*all = append(*all, sample{
		Rate: r.Rate, PerSecond: r.PerSecond, P50: math.Round(r.Lock.P50) / 1e3, P99: math.Round(r.Lock.P99) / 1e3,
		Failed: r.Failed(), Overloaded: r.Overloaded,
	})
}

// at returns the figures of all rounds at the given rate.
func (all samples) at(rate int) (figures struct{ perSecond, p50, p99 []float64 }) {
	for _, s := range all {
		if s.Rate == rate {
			figures.perSecond = append(figures.perSecond, s.PerSecond)
			figures.p50 = append(figures.p50, s.P50)
			figures.p99 = append(figures.p99, s.P99)
		}
	}
	return figures
}

// pauses returns the pause of every client in every power loss.
func (m *measurements) pauses() (all []float64) {
	for _, o := range m.PowerLoss {
		all = append(all, o.Pause)
	}
	return all
}

func (m *measurements) lostLocks() (lost int) {
	for _, o := range m.PowerLoss {
		if o.Lost {
			lost++
		}
	}
	return lost
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func (r results) save(path string) error {
	text, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

func readResults(path string) (r results, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &r)
	return r, err
}
