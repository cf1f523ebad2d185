package main

import (
	"fmt"
	"slices"
	"strings"
)

type chartCommand struct {
	Results string `arg:"" help:"File that measure --save wrote."`
}

func (c chartCommand) Run() error {
	r, err := readResults(c.Results)
	if err != nil {
		return err
	}
	_, err = fmt.Print(r.chart())
	return err
}

// panels are the bar charts that make up the chart, from left to right.
var panels = []struct {
	title, subtitle, unit string
	value                 func(*measurements) float64
}{
	{"Lock latency at 200 pairs/s", "median, lower is better", " ms", func(m *measurements) float64 { return median(m.Loads.at(lowRate).p50) }},
	{"Throughput of one client", "pairs/s, higher is better", "", func(m *measurements) float64 { return median(m.Loads.at(unlimited).perSecond) }},
	{"Leader loses power", "longest pause, lower is better", " s", func(m *measurements) float64 { return slices.Max(m.pauses()) }},
}

// chartStart paints its own background, because the theme of the surrounding page can differ from
// the color scheme that the image sees.
const chartStart = `<svg xmlns="http://www.w3.org/2000/svg" width="840" height="190" viewBox="0 0 840 190" role="img" font-family="Helvetica, Arial, sans-serif" font-size="13">
<title>Three Holdfast nodes and three etcd members, with TLS</title>
<style>
.background { fill: #f6f8fa } text { fill: #1f2328 } .holdfast { fill: #2f81f7 } .etcd { fill: #8b949e }
@media (prefers-color-scheme: dark) { .background { fill: #161b22 } text { fill: #e6edf3 } }
</style>
<rect class="background" width="840" height="190" rx="6"/>
`

// chart returns an SVG image of the results. Every bar starts at zero.
func (r results) chart() string {
	const left, top, panelWidth, rowHeight, longestBar, baseline = 160, 62, 222, 30, 145, 15
	var svg strings.Builder
	text := func(x, y int, attributes, content string) {
		fmt.Fprintf(&svg, `<text x="%d" y="%d"%s>%s</text>`+"\n", x, y, attributes, content)
	}
	for i, name := range compared {
		text(16, top+i*rowHeight+baseline, "", name)
	}
	for column, panel := range panels {
		x := left + column*panelWidth
		text(x, 28, ` font-weight="bold"`, panel.title)
		text(x, 46, ` opacity="0.75"`, panel.subtitle)
		var values []float64
		for _, name := range compared {
			values = append(values, panel.value(r[name]))
		}
		for i, value := range values {
			y, width, class := top+i*rowHeight, int(longestBar*(value/slices.Max(values))), "holdfast"
			if compared[i] == viaEtcd {
				class = "etcd"
			}
			fmt.Fprintf(&svg, `<rect class="%s" x="%d" y="%d" width="%d" height="20"/>`+"\n", class, x, y, width)
			text(x+width+6, y+baseline, "", rounded(value)+panel.unit)
		}
	}
	return chartStart + svg.String() + "</svg>\n"
}
