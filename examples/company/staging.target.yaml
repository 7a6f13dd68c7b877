fencekvTarget: 2
prefix: cfg/staging/
source: config
files: sections
override: [environments/staging.yaml]
bake: 5m
stages: [] # each service has only one instance here
