name: Weekly
on:
  schedule:
    - cron: "43 5 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  weekly:
    uses: ./.github/workflows/ci.yml
    with:
      level: weekly
