name: deadheat
description: Finds and proves data races, deadlocks and atomicity violations in the tests of a C, C++ or Rust project
inputs:
  arguments:
    description: Arguments for `deadheat test`. Quotes group words, and nothing is expanded.
    default: ""
  working-directory:
    description: The project's directory
    default: .
  package:
    description: The path or HTTPS address of deadheat's .deb. By default it is an installed deadheat, or else the package of this action's release.
    default: ""
  cache-key:
    description: Keeps the caches of several uses in one job, or of a job's matrix, apart
    default: default
  upload-sarif:
    description: "Whether the findings go to code scanning, which needs the permission `security-events: write`"
    default: "false"
outputs:
  status:
    description: The exit status of `deadheat test`
    value: ${{ steps.test.outputs.status }}
  sarif:
    description: The path of the SARIF report, if one was written
    value: ${{ steps.test.outputs.sarif }}
runs:
  using: composite
  steps:
    - name: Install deadheat
      shell: bash
      env:
        INPUT_PACKAGE: ${{ inputs.package }}
        ACTION_REPOSITORY: ${{ github.action_repository }}
      run: '"$GITHUB_ACTION_PATH/packaging/action.sh" install'
    # A cache cannot be replaced, so each attempt of each run saves its own, and restores the latest.
    - uses: actions/cache/restore@v4
      with:
        path: ${{ runner.temp }}/deadheat-cache/${{ inputs.cache-key }}
        key: deadheat-${{ github.job }}-${{ inputs.cache-key }}--${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: deadheat-${{ github.job }}-${{ inputs.cache-key }}--
    - name: Test
      id: test
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
        INPUT_CACHE_KEY: ${{ inputs.cache-key }}
      run: '"$GITHUB_ACTION_PATH/packaging/action.sh" test'
    - if: ${{ !cancelled() && steps.test.outputs.status != '' }}
      uses: actions/cache/save@v4
      with:
        path: ${{ runner.temp }}/deadheat-cache/${{ inputs.cache-key }}
        key: deadheat-${{ github.job }}-${{ inputs.cache-key }}--${{ github.run_id }}-${{ github.run_attempt }}
    - if: ${{ !cancelled() && inputs.upload-sarif == 'true' && steps.test.outputs.sarif != '' }}
      uses: github/codeql-action/upload-sarif@v4
      with:
        sarif_file: ${{ steps.test.outputs.sarif }}
        category: deadheat-${{ inputs.cache-key }}
