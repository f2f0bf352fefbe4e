import type { LogFacts, Logger } from "@quorate/telemetry";

/**
 * A logger that prints nothing and passes every record to `heard`. The simulation finds events in a service by its log
 * messages.
 */
export function listeningLogger(heard: (message: string, facts: LogFacts) => void): Logger {
  const record = (message: string, facts: LogFacts = {}): void => heard(message, facts);
  const logger: Logger = {
    trace: () => undefined,
    debug: () => undefined,
    info: record,
    warn: record,
    error: record,
    isEnabled: () => false,
    child: () => logger,
  };
  return logger;
}
