tests:
- inputPath: testdata/new.yaml
  healthStatus: {status: Progressing, message: "Waiting for the Redrive operator"}
- inputPath: testdata/previewed.yaml
  healthStatus: {status: Healthy, message: "AwaitingReplay: 40 messages"}
- inputPath: testdata/sending.yaml
  healthStatus: {status: Progressing, message: "Sending: step 2"}
- inputPath: testdata/returned.yaml
  healthStatus: {status: Degraded, message: "MessagesReturned: 3 came back"}
- inputPath: testdata/done.yaml
  healthStatus: {status: Healthy, message: "AllSettled: all 40 are done"}
