discoveryTests:
- inputPath: ../testdata/new.yaml
  result:
  - {name: start, disabled: true}
  - {name: pause, disabled: true}
  - {name: resume, disabled: true}
  - {name: cancel, disabled: true}
- inputPath: ../testdata/previewed.yaml
  result:
  - {name: start, disabled: false}
  - {name: pause, disabled: true}
  - {name: resume, disabled: true}
  - {name: cancel, disabled: true}
- inputPath: ../testdata/blocked.yaml
  result:
  - {name: start, disabled: true}
  - {name: pause, disabled: true}
  - {name: resume, disabled: true}
  - {name: cancel, disabled: true}
- inputPath: ../testdata/sending.yaml
  result:
  - {name: start, disabled: true}
  - {name: pause, disabled: false}
  - {name: resume, disabled: true}
  - {name: cancel, disabled: false}
- inputPath: ../testdata/pausing.yaml
  result:
  - {name: start, disabled: true}
  - {name: pause, disabled: true}
  - {name: resume, disabled: false}
  - {name: cancel, disabled: false}
- inputPath: ../testdata/cancelling.yaml
  result:
  - {name: start, disabled: true}
  - {name: pause, disabled: true}
  - {name: resume, disabled: true}
  - {name: cancel, disabled: true}
- inputPath: ../testdata/done.yaml
  result:
  - {name: start, disabled: true}
  - {name: pause, disabled: true}
  - {name: resume, disabled: true}
  - {name: cancel, disabled: true}
actionTests:
- action: start
  inputPath: ../testdata/previewed.yaml
  expectedOutputPath: ../testdata/started.yaml
- action: pause
  inputPath: ../testdata/sending.yaml
  expectedOutputPath: ../testdata/pausing.yaml
- action: resume
  inputPath: ../testdata/pausing.yaml
  expectedOutputPath: ../testdata/sending.yaml
- action: cancel
  inputPath: ../testdata/sending.yaml
  expectedOutputPath: ../testdata/cancelling.yaml
