discoveryTests:
- inputPath: ../testdata/ready.yaml
  result:
  - {name: suspend, disabled: false}
  - {name: resume, disabled: true}
- inputPath: ../testdata/suspending.yaml
  result:
  - {name: suspend, disabled: true}
  - {name: resume, disabled: false}
actionTests:
- action: suspend
  inputPath: ../testdata/ready.yaml
  expectedOutputPath: ../testdata/suspending.yaml
- action: resume
  inputPath: ../testdata/suspending.yaml
  expectedOutputPath: ../testdata/ready.yaml
