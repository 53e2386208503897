module timed

go 1.22

require github.com/quorate/quorate/sdk/go v0.0.0

replace github.com/quorate/quorate/sdk/go => ../../../sdk/go
