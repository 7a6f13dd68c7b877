package main

import "testing"

// If this fails, a reader who divides the rates of a row gets another ratio than the row shows.
func TestRatioAgreesWithRates(t *testing.T) {
	got := showRatio([]float64{100, 200, 300}, []float64{25, 200, 100}) // the median of the rounds' ratios is 3
	if want := "**2.00** (1.00–4.00)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
