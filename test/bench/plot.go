package main

import (
	"image/color"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
)

var (
	ours   = color.RGBA{R: 0x1f, G: 0x6f, B: 0xb4, A: 0xff}
	theirs = color.RGBA{R: 0xb0, G: 0xb0, B: 0xb0, A: 0xff}
)

// plot draws the rates of fenced writes, both stores side by side.
func (p *peersRun) plot(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var names []string
	var rates [2]plotter.Values
	for _, c := range p.comparisons {
		if c.row.name == "write" {
			names = append(names, strconv.Itoa(c.ours.work.clients))
			rates[0], rates[1] = append(rates[0], c.ours.median(perSecond)), append(rates[1], c.etcd.median(perSecond))
		}
	}
	chart := plot.New()
	chart.X.Label.Text, chart.Y.Label.Text = "callers, in the setting "+p.setting.name, "fenced writes a second"
	chart.Y.Min = 0
	chart.Legend.Top, chart.Legend.Left = true, true
	chart.NominalX(names...)
	width := vg.Points(22)
	for i, name := range []string{"fencekv", "etcd"} {
		bars, err := plotter.NewBarChart(rates[i], width)
		if err != nil {
			return err
		}
		bars.Color, bars.LineStyle.Width = []color.Color{ours, theirs}[i], 0
		bars.Offset = width * vg.Length(2*i-1) / 2
		chart.Add(bars)
		chart.Legend.Add(name, bars)
	}
	return chart.Save(14*vg.Centimeter, 8*vg.Centimeter, picture(dir, fencedWrite))
}

// picture is the file of a plot.
func picture(dir, title string) string {
	return filepath.Join(dir, strings.NewReplacer(" + ", "-", " ", "-").Replace(title)+".svg")
}
