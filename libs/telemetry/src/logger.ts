import { isatty } from "node:tty";
import { inspect } from "node:util";
import { backgroundClock, hexId, printable, asError } from "@quorate/base";
import pino from "pino";
import pretty from "pino-pretty";
import { LogOutput } from "./log-output";
import { RepeatedLines } from "./repeated-lines";

export type LogLevel = "trace" | "debug" | "info" | "warn" | "error" | "silent";

/**
 * The structured fields of a log record. `error` is written with its stack and causes. A bigint is an id and
 * is written in hex. `traceparent` links the record to a span.
 */
export type LogFields = Readonly<Record<string, unknown>>;

/** A structured logger. The message is constant, and values that vary go into the fields. */
export interface Logger {
  trace(message: string, fields?: LogFields): void;
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /** Whether records of this level are written. Check this first if the fields are expensive to collect. */
  isEnabled(level: Exclude<LogLevel, "silent">): boolean;
  /** Returns a logger that adds `fields` to every record. */
  child(fields: LogFields): Logger;
}

export interface LoggerOptions {
  readonly service: string;
  /** Name of the member or the process. */
  readonly name: string;
  /** Less severe records are dropped. */
  readonly level: LogLevel;
  /** Writes readable text instead of JSON. Default: true if the only output is a terminal. */
  readonly pretty?: boolean | undefined;
  /**
   * Where the lines go: `stdout`, `stderr`, or paths of files, to which they are appended. `default` and
   * `systemd/journal` are standard output. Default: standard output.
   */
  readonly outputs?: readonly string[];
  /** A second destination that also gets each line, always as JSON. */
  readonly mirror?: LogDestination | undefined;
}

export interface LogDestination {
  /** @param line Ends with a newline. */
  write(line: string): void;
}

/** The functions that write out the buffered lines of this process's loggers. */
const flushCallbacks: (() => void)[] = [];

/**
 * Writes all buffered log lines. This runs automatically when the process exits, but not when `execve`
 * replaces the process.
 */
export function flushLogs(): void {
  for (const flush of flushCallbacks) flush();
}

export function flushAtExit(flush: () => void): void {
  if (flushCallbacks.push(flush) === 1) process.on("exit", flushLogs);
}

/**
 * Creates a logger that writes to standard output or to `destination`. The logger never blocks on its output,
 * and never throws if the output fails.
 */
export function createLogger(options: LoggerOptions, destination?: LogDestination): Logger {
  const settings: pino.LoggerOptions = {
    level: options.level,
    base: null,
    messageKey: "message",
    errorKey: "error",
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (level) => ({ level }) },
    serializers: { error: serializeError },
    // JSON leaves some control characters unescaped. They are escaped here, because people also read these
    // lines in terminals.
    hooks: { streamWrite: (line) => `${printable(line.trimEnd())}\n` },
  };
  const deduplicator = new RepeatedLines(backgroundClock);
  if (destination === undefined) flushAtExit(() => deduplicator.summarize());
  const stream = createLogStream(options, destination, (droppedLines) =>
    logger.warn("the log could not be written, and lines were dropped", { lines: droppedLines }),
  );
  const { mirror } = options;
  const logger: Logger = new PinoLogger(
    pino(settings, mirror === undefined ? stream : teeStreams([stream, mirror])),
    deduplicator,
    {
      service: options.service,
      name: options.name,
    },
  );
  return logger;
}

function serializeError(error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  // An error's cause is serialized as a separate field.
  return pino.stdSerializers.errWithCause(error.cause === undefined ? asError(error) : error);
}

/**
 * Adapts pino to {@link Logger}. This class merges the fields of child loggers itself, because pino would
 * write duplicate JSON keys, which some log stores reject.
 */
class PinoLogger implements Logger {
  readonly #pino: pino.Logger;
  readonly #deduplicator: RepeatedLines;
  readonly #fields: LogFields;

  constructor(logger: pino.Logger, deduplicator: RepeatedLines, fields: LogFields) {
    this.#pino = logger;
    this.#deduplicator = deduplicator;
    this.#fields = fields;
  }

  trace(message: string, fields?: LogFields): void {
    this.#write("trace", message, fields);
  }

  debug(message: string, fields?: LogFields): void {
    this.#write("debug", message, fields);
  }

  info(message: string, fields?: LogFields): void {
    this.#write("info", message, fields);
  }

  warn(message: string, fields?: LogFields): void {
    this.#write("warn", message, fields);
  }

  error(message: string, fields?: LogFields): void {
    this.#write("error", message, fields);
  }

  isEnabled(level: Exclude<LogLevel, "silent">): boolean {
    return this.#pino.isLevelEnabled(level);
  }

  child(fields: LogFields): Logger {
    return new PinoLogger(this.#pino, this.#deduplicator, { ...this.#fields, ...fields });
  }

  #write(level: Exclude<LogLevel, "silent">, message: string, fields: LogFields | undefined): void {
    if (!this.isEnabled(level)) return;
    const record = withHexIds({ ...this.#fields, ...fields });
    const writeWithRepeatCount = (repeats: number): void =>
      this.#pino[level]({ ...record, repeats }, message);
    // Trace and debug lines are never deduplicated, because someone who enables these levels wants to see
    // every line.
    const isSuppressed =
      level !== "trace" &&
      level !== "debug" &&
      this.#deduplicator.shouldSuppress(
        deduplicationKey(message, record),
        level === "warn" ? message : undefined,
        writeWithRepeatCount,
      );
    if (!isSuppressed) this.#pino[level](record, message);
  }
}

/** Returns a key that is equal for equal records, even if they belong to different traces. */
function deduplicationKey(message: string, record: LogFields): string {
  const values = Object.values<unknown>({ ...record, traceparent: undefined }).map((value) =>
    value instanceof Error ? value.message : inspect(value, { breakLength: Infinity }),
  );
  return `${message} ${values.join(" ")}`;
}

/**
 * Creates the stream that pino writes to.
 *
 * @param onRecovered Called with the number of dropped lines when the output can be written again.
 */
function createLogStream(
  options: LoggerOptions,
  destination: LogDestination | undefined,
  onRecovered: (dropped: number) => void,
): pino.DestinationStream {
  if (destination !== undefined) return options.pretty === true ? prettyStream(destination) : destination;
  const outputs = [...new Set((options.outputs ?? ["stdout"]).map(resolveOutput))];
  const [firstOutput] = outputs;
  if (outputs.length === 1 && typeof firstOutput === "number" && (options.pretty ?? isatty(firstOutput)))
    return prettyStream(outputStream(firstOutput, onRecovered), pretty.isColorSupported);
  const streams = outputs.map((dest) => outputStream(dest, onRecovered));
  const combinedStream = streams.length === 1 ? streams[0]! : teeStreams(streams);
  return options.pretty === true ? prettyStream(combinedStream) : combinedStream;
}

function teeStreams(streams: readonly LogDestination[]): LogDestination {
  return { write: (line) => streams.forEach((stream) => stream.write(line)) };
}

const PRETTY_OPTIONS = {
  ignore: "pid,hostname,service,name",
  messageKey: "message",
  errorLikeObjectKeys: ["error"],
};

/**
 * Formats JSON lines as readable text, on the calling thread. pino's own transports aren't used, because they
 * run in a worker thread whose script file is missing from a bundled program.
 */
function prettyStream(destination: LogDestination, colorize = false): pino.DestinationStream {
  const format = pretty.prettyFactory({ ...PRETTY_OPTIONS, colorize });
  return { write: (line) => destination.write(format(JSON.parse(line, printableField))) };
}

/** Escapes the control characters in a field. Only the frames of a stack trace keep their line breaks. */
function printableField(name: string, value: unknown): unknown {
  if (typeof value !== "string") return value;
  return name === "stack"
    ? value
        .split(/\n(?= {4}at )/)
        .map(printable)
        .join("\n")
    : printable(value);
}

/**
 * Converts the name of a log output to a file descriptor (for standard output and standard error) or a path.
 */
function resolveOutput(output: string): number | string {
  if (output === "stderr") return 2;
  return ["stdout", "default", "systemd/journal"].includes(output) ? 1 : output;
}

function outputStream(
  descriptorOrPath: number | string,
  onRecovered: (dropped: number) => void,
): LogDestination {
  const output = new LogOutput(descriptorOrPath, onRecovered);
  flushAtExit(() => output.flush());
  return output;
}

function withHexIds(fields: LogFields | undefined): Record<string, unknown> {
  const convertedFields: Record<string, unknown> = {};
  for (const name in fields) {
    const value = fields[name];
    convertedFields[name] = typeof value === "bigint" ? hexId(value) : value;
  }
  return convertedFields;
}

/** Drops every record. */
export const SILENT_LOGGER: Logger = createLogger(
  { service: "", name: "", level: "silent", pretty: false },
  { write: () => undefined },
);
