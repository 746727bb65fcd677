name: firedrill
description: Install firedrill, run drills, heal their targets, and upload the reports

inputs:
  scenarios:
    description: Scenario files or folders, one on each line
    required: true
  arguments:
    description: Further arguments of `firedrill run`, one on each line
  heal-arguments:
    description: Arguments of `firedrill heal`, one on each line, such as --namespace=chat
  version:
    description: The release to install (by default, the version of this action)
  releases:
    description: The address of the releases (by default, those of this action's repository)
  artifact:
    description: The name of the artifact (by default, firedrill- and a random suffix)

outputs:
  verdict:
    description: pass, fail or inconclusive; a known failure counts as a pass
    value: ${{ steps.verdict.outputs.verdict }}
  page:
    description: The path of the HTML page of the first run with the worst verdict, if it has one
    value: ${{ steps.verdict.outputs.page }}
  summary:
    description: The path of the HTML page that links all runs, if there are several
    value: ${{ steps.verdict.outputs.summary }}
  junit:
    description: The path of the JUnit report, if there is one
    value: ${{ steps.verdict.outputs.junit }}

runs:
  using: composite
  steps:
    - id: install
      name: Install firedrill
      shell: bash
      run: exec "$GITHUB_ACTION_PATH/packaging/action" install
      env:
        INPUT_VERSION: ${{ inputs.version }}
        INPUT_RELEASES: ${{ inputs.releases }}
        ACTION_REPOSITORY: ${{ github.action_repository }}
    - id: run
      name: Run the drills
      shell: bash
      run: exec "$GITHUB_ACTION_PATH/packaging/action" run
      env:
        ACTION_FOLDER: ${{ steps.install.outputs.folder }}
        INPUT_SCENARIOS: ${{ inputs.scenarios }}
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
    - id: heal
      name: Heal
      if: always() && steps.install.outcome == 'success'
      shell: bash
      run: exec "$GITHUB_ACTION_PATH/packaging/action" heal
      env:
        ACTION_FOLDER: ${{ steps.install.outputs.folder }}
        INPUT_HEAL_ARGUMENTS: ${{ inputs.heal-arguments }}
    - id: verdict
      name: Report the verdict
      if: always()
      shell: bash
      run: exec "$GITHUB_ACTION_PATH/packaging/action" verdict
      env:
        ACTION_FOLDER: ${{ steps.install.outputs.folder }}
        RUN_OUTCOME: ${{ steps.run.outcome }}
        HEAL_OUTCOME: ${{ steps.heal.outcome }}
    - name: Upload the reports
      if: always() && steps.install.outcome == 'success'
      uses: actions/upload-artifact@v6
      with:
        name: ${{ inputs.artifact || steps.install.outputs.name }}
        path: ${{ steps.install.outputs.folder }}/reports
