module github.com/quorate/quorate/sdk/go

go 1.27.0
