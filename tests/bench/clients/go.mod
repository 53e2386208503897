module timed

go 1.27.0

require github.com/quorate/quorate/sdk/go v0.0.0

replace github.com/quorate/quorate/sdk/go => ../../../sdk/go
