fencekvTarget: 2
prefix: cfg/prod/
source: config
files: sections
override: [environments/prod.yaml]
bake: 5m
