import { isatty } from "node:tty";
import { inspect } from "node:util";
import { backgroundClock, hexId, printable, asError } from "@quorate/base";
import pino from "pino";
import pretty from "pino-pretty";
import { LogOutput } from "./log-output";
import { RepeatedLines } from "./repeated-lines";

export type LogLevel = "trace" | "debug" | "info" | "warn" | "error" | "silent";

/**
 * Fields beside the message. `error` is written with its stack and causes. A bigint is an id and is written in hex.
 * `traceparent` links the record to a span.
 */
export type LogFacts = Readonly<Record<string, unknown>>;

/** Writes the log of a service. The message is constant; values that vary go into the facts. */
export interface Logger {
  trace(message: string, facts?: LogFacts): void;
  debug(message: string, facts?: LogFacts): void;
  info(message: string, facts?: LogFacts): void;
  warn(message: string, facts?: LogFacts): void;
  error(message: string, facts?: LogFacts): void;
  /** Check this first if the facts are expensive to collect. */
  isEnabled(level: Exclude<LogLevel, "silent">): boolean;
  /** Returns a logger that adds `facts` to every record. */
  child(facts: LogFacts): Logger;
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
   * Where the lines go: `stdout`, `stderr`, or paths of files, to which they are appended. `default` and `systemd/journal` are standard
   * output. Default: standard output.
   */
  readonly outputs?: readonly string[];
  /** Also gets each line, always as JSON. */
  readonly copy?: LogDestination | undefined;
}

export interface LogDestination {
  /** @param line Ends with a newline. */
  write(line: string): void;
}

/** Each writes the lines that a logger of this process still holds. */
const flushes: (() => void)[] = [];

/** Writes all lines that wait. It runs by itself when the process exits, but not when another program replaces it. */
export function flushLogs(): void {
  for (const flush of flushes) flush();
}

export function flushAtExit(flush: () => void): void {
  if (flushes.push(flush) === 1) process.on("exit", flushLogs);
}

/** Makes a logger for standard output or `destination`. It never waits for its output, and never throws because of it. */
export function createLogger(options: LoggerOptions, destination?: LogDestination): Logger {
  const settings: pino.LoggerOptions = {
    level: options.level,
    base: null,
    messageKey: "message",
    errorKey: "error",
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (level) => ({ level }) },
    serializers: { error: serializedError },
    // JSON leaves some control characters as they are, and people read these lines in terminals, too.
    hooks: { streamWrite: (line) => `${printable(line.trimEnd())}\n` },
  };
  const repeats = new RepeatedLines(backgroundClock);
  if (destination === undefined) flushAtExit(() => repeats.summarize());
  const stream = streamFor(options, destination, (lines) =>
    logger.warn("the log could not be written, and lines were dropped", { lines }),
  );
  const { copy } = options;
  const logger: Logger = new PinoLogger(
    pino(settings, copy === undefined ? stream : allOf([stream, copy])),
    repeats,
    {
      service: options.service,
      name: options.name,
    },
  );
  return logger;
}

function serializedError(error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  // A cause has a field of its own.
  return pino.stdSerializers.errWithCause(error.cause === undefined ? asError(error) : error);
}

/** Merges the facts itself. A child logger of pino would repeat a key in the line, and some log stores refuse such JSON. */
class PinoLogger implements Logger {
  readonly #pino: pino.Logger;
  readonly #repeats: RepeatedLines;
  readonly #facts: LogFacts;

  constructor(logger: pino.Logger, repeats: RepeatedLines, facts: LogFacts) {
    this.#pino = logger;
    this.#repeats = repeats;
    this.#facts = facts;
  }

  trace(message: string, facts?: LogFacts): void {
    this.#write("trace", message, facts);
  }

  debug(message: string, facts?: LogFacts): void {
    this.#write("debug", message, facts);
  }

  info(message: string, facts?: LogFacts): void {
    this.#write("info", message, facts);
  }

  warn(message: string, facts?: LogFacts): void {
    this.#write("warn", message, facts);
  }

  error(message: string, facts?: LogFacts): void {
    this.#write("error", message, facts);
  }

  isEnabled(level: Exclude<LogLevel, "silent">): boolean {
    return this.#pino.isLevelEnabled(level);
  }

  child(facts: LogFacts): Logger {
    return new PinoLogger(this.#pino, this.#repeats, { ...this.#facts, ...facts });
  }

  #write(level: Exclude<LogLevel, "silent">, message: string, facts: LogFacts | undefined): void {
    if (!this.isEnabled(level)) return;
    const record = withHexIds({ ...this.#facts, ...facts });
    const writeRepeats = (repeats: number): void => this.#pino[level]({ ...record, repeats }, message);
    // Whoever asks for debugging lines wants each of them.
    const isHeldBack =
      level !== "trace" &&
      level !== "debug" &&
      this.#repeats.holdsBack(lineOf(message, record), level === "warn" ? message : undefined, writeRepeats);
    if (!isHeldBack) this.#pino[level](record, message);
  }
}

/** Returns a text that is equal for equal records, also of different traces. */
function lineOf(message: string, record: LogFacts): string {
  const facts = Object.values<unknown>({ ...record, traceparent: undefined }).map((value) =>
    value instanceof Error ? value.message : inspect(value, { breakLength: Infinity }),
  );
  return `${message} ${facts.join(" ")}`;
}

/** @param recovered See {@link LogOutput}. */
function streamFor(
  options: LoggerOptions,
  destination: LogDestination | undefined,
  recovered: (dropped: number) => void,
): pino.DestinationStream {
  if (destination !== undefined) return options.pretty === true ? prettyStream(destination) : destination;
  const outputs = [...new Set((options.outputs ?? ["stdout"]).map(fileOf))];
  const [only] = outputs;
  if (outputs.length === 1 && typeof only === "number" && (options.pretty ?? isatty(only)))
    return prettyStream(outputStream(only, recovered), pretty.isColorSupported);
  const streams = outputs.map((dest) => outputStream(dest, recovered));
  const all = streams.length === 1 ? streams[0]! : allOf(streams);
  return options.pretty === true ? prettyStream(all) : all;
}

function allOf(streams: readonly LogDestination[]): LogDestination {
  return { write: (line) => streams.forEach((stream) => stream.write(line)) };
}

const LAYOUT = {
  ignore: "pid,hostname,service,name",
  messageKey: "message",
  errorLikeObjectKeys: ["error"],
};

/** pino's own transports run in a worker thread, whose file a bundled program lacks. */
function prettyStream(destination: LogDestination, colorize = false): pino.DestinationStream {
  const format = pretty.prettyFactory({ ...LAYOUT, colorize });
  return { write: (line) => destination.write(format(JSON.parse(line, printableField))) };
}

/** Only the frames of a stack get lines of their own. */
function printableField(name: string, value: unknown): unknown {
  if (typeof value !== "string") return value;
  return name === "stack"
    ? value
        .split(/\n(?= {4}at )/)
        .map(printable)
        .join("\n")
    : printable(value);
}

/** Returns a file descriptor or a path. */
function fileOf(output: string): number | string {
  if (output === "stderr") return 2;
  return ["stdout", "default", "systemd/journal"].includes(output) ? 1 : output;
}

function outputStream(dest: number | string, recovered: (dropped: number) => void): LogDestination {
  const output = new LogOutput(dest, recovered);
  flushAtExit(() => output.flush());
  return output;
}

function withHexIds(facts: LogFacts | undefined): Record<string, unknown> {
  const printed: Record<string, unknown> = {};
  for (const name in facts) {
    const value = facts[name];
    printed[name] = typeof value === "bigint" ? hexId(value) : value;
  }
  return printed;
}

/** Drops every record. */
export const SILENT_LOGGER: Logger = createLogger(
  { service: "", name: "", level: "silent", pretty: false },
  { write: () => undefined },
);
