package faults

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

// sampleInterval is the time between two readings of the alerts or of the resource usage.
const sampleInterval = 5 * time.Second

// alertsOfFaults lists the alerts that the faults can cause, and for how long after a fault their
// expressions can stay true.
var alertsOfFaults = map[string]time.Duration{
	"HoldfastServerDown":     0,
	"HoldfastNobodyReady":    0,
	"HoldfastNotReady":       0,
	"HoldfastMajorityLost":   0,
	"HoldfastNodesAway":      0,
	"HoldfastNodeBehind":     0,
	"HoldfastSplit":          0, // the last sample of a former leader counts until its next scrape
	"HoldfastUnavailable":    5 * time.Minute,
	"HoldfastLocksSlow":      5 * time.Minute,
	"HoldfastLeaderUnsteady": 15 * time.Minute,
}

// followAlerts logs each pending or firing alert, and checks that a fault explains it.
func (r *longRun) followAlerts(ctx context.Context) {
	type alert struct{ name, state string }
	active, unexplained, counts := map[alert]bool{}, map[alert]bool{}, map[alert]int{}
	for ; ctx.Err() == nil; pauseFor(ctx, sampleInterval) {
		// The range includes the alerts that came and went between two readings.
		found, err := r.prometheus.query(fmt.Sprintf(`max by (alertname, alertstate) (max_over_time(ALERTS{alertname!="Control"}[%v]))`, sampleInterval+time.Second))
		if err != nil {
			r.errorf("read the alerts: %v", err)
			continue
		}
		current := map[alert]bool{}
		for _, s := range found {
			a := alert{s.Metric["alertname"], s.Metric["alertstate"]}
			current[a] = true
			lasts, possible := alertsOfFaults[a.name]
			f, recent := r.faultSince(time.Now().Add(-lasts - 2*sampleInterval))
			if !active[a] {
				counts[a]++
				r.logf("%s is %s; latest fault: %s", a.name, a.state, f.name)
			}
			explained := possible && recent || a.state == "pending" && isAboutLatency(a.name)
			if !explained && !unexplained[a] {
				unexplained[a] = true
				r.errorf("%s is %s without a cause", a.name, a.state)
			}
		}
		for a := range active {
			if !current[a] {
				delete(unexplained, a)
				r.logf("%s is no longer %s", a.name, a.state)
			}
		}
		active = current
	}
	r.logf("alerts: %v; at the end: %v", counts, slices.Collect(maps.Keys(active)))
}

// awaitNoFiringAlert waits for as long as a fault can explain an alert.
func (r *longRun) awaitNoFiringAlert() {
	longest := slices.Max(slices.Collect(maps.Values(alertsOfFaults)))
	for {
		firing, err := r.prometheus.query(`ALERTS{alertname!="Control", alertstate="firing"}`)
		r.must(err)
		if len(firing) == 0 {
			return
		}
		if _, recent := r.faultSince(time.Now().Add(-longest)); !recent {
			r.errorf("these alerts do not clear: %v", firing)
			return
		}
		time.Sleep(sampleInterval)
	}
}

// resources lists what followUsage measures. Each may grow by a quarter plus its slack.
var resources = [...]struct {
	name  string
	slack int
}{{"MiB", 16}, {"descriptors", 5}, {"goroutines or tasks", 10}}

// reading has a value for each of the resources.
type reading [len(resources)]int

// followUsage logs the median usage of each server and client in each eighth of the run, and checks
// that it levels off. It compares a client's last eighth with its fourth. The faults restart the
// servers, so it compares a server's last eighth with its seventh.
func (r *longRun) followUsage(ctx context.Context) {
	const parts, clientBase, serverBase = 8, 3, 6
	var rounds []map[string]reading // a process that is down has no reading
	for ; ctx.Err() == nil; pauseFor(ctx, sampleInterval) {
		round := r.readUsage()
		if len(rounds)%int(time.Minute/sampleInterval) == 0 {
			r.logf("MiB, descriptors, goroutines or tasks: %v", round)
		}
		rounds = append(rounds, round)
	}
	check := func(name string, base int) {
		for i, resource := range resources {
			var medians [parts]int
			for part := range medians {
				var values []int
				for _, round := range rounds[part*len(rounds)/parts : (part+1)*len(rounds)/parts] {
					if usage, ok := round[name]; ok {
						values = append(values, usage[i])
					}
				}
				if len(values) > 0 {
					slices.Sort(values)
					medians[part] = values[len(values)/2]
				}
			}
			r.logf("%-13s %-19s %4d", name, resource.name, medians)
			if first, last := medians[base], medians[parts-1]; last == 0 || last > first+first/4+resource.slack {
				r.errorf("the %s of %s went from %d to %d", resource.name, name, first, last)
			}
		}
	}
	for _, node := range r.nodes {
		check(node.Name, serverBase)
	}
	for _, a := range r.agents {
		check(a.Name, clientBase)
	}
}

// readUsage returns a reading for each server and client that responds.
func (r *longRun) readUsage() map[string]reading {
	round := map[string]reading{}
	add := func(p *Process, tasks string) {
		p.mu.Lock()
		dir := fmt.Sprint("/proc/", p.running.Process.Pid)
		p.mu.Unlock()
		statm, statmErr := os.ReadFile(dir + "/statm")
		descriptors, fdErr := os.ReadDir(dir + "/fd")
		var count, size, residentPages int
		_, scanErr := fmt.Sscan(tasks+" "+string(statm), &count, &size, &residentPages)
		if statmErr == nil && fdErr == nil && scanErr == nil {
			round[p.Name] = reading{residentPages * os.Getpagesize() >> 20, len(descriptors), count}
		}
	}
	servers, err := r.prometheus.query("go_goroutines")
	if err != nil {
		r.errorf("read the goroutines: %v", err)
	}
	for _, s := range servers {
		name, _, _ := strings.Cut(s.Metric["instance"], ":")
		add(r.server(r.network.Host(name)), fmt.Sprint(s.Value[1]))
	}
	for _, a := range r.agents {
		const key = "tasks"
		a.forget(key)
		a.send("count", key)
		if a.await("count", key) == nil {
			add(a.Process, strings.Fields(a.report("count", key))[2])
		}
	}
	return round
}
