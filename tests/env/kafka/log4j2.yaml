# Logs go to stderr, because stdout carries the programs' responses. Set the level with -Dlog.level.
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
