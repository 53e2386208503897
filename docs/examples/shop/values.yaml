# The page is read for each request.
page: hello
# The number of workers is read at the start, which fails unless it is a number.
workers: 2
podLabels: {}
podAnnotations: {}
