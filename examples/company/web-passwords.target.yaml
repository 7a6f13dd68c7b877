fencekvTarget: 2
prefix: secrets/prod/web/
source: "-" # standard input
prune: false # keep the passwords that the input lacks
bake: 5m
