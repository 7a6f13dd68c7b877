spring:
  config:
    import: fencekv:cfg/shop/;optional:secrets/shop/
fencekv:
  cache-dir: cache
  shedlock-prefix: jobs/shop/
  fenced-locks: [jobs/shop/invoices]
server:
  address: 127.0.0.1
  port: 0 # a free one, so that two instances can run on one machine
