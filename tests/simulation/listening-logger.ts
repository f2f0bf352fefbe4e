import type { LogFields, Logger } from "@quorate/telemetry";

/**
 * A logger that prints nothing and passes every record to `onRecord`. The simulation detects events in a
 * service by its log messages.
 */
export function listeningLogger(onRecord: (message: string, fields: LogFields) => void): Logger {
  const record = (message: string, fields: LogFields = {}): void => onRecord(message, fields);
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
