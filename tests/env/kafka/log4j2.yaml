# To stderr: stdout is for what the programs answer. The level is -Dlog.level of the JVM.
Configuration:
  status: error
  Appenders:
    Console:
      name: STDERR
      target: SYSTEM_ERR
      PatternLayout:
        pattern: "[%d] %p %m (%c)%n"
  Loggers:
    Root:
      level: "${sys:log.level:-INFO}"
      AppenderRef:
        - ref: STDERR
