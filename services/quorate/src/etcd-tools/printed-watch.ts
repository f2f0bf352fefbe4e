import { spawn } from "node:child_process";
import { once } from "node:events";
import { messageOf } from "@quorate/base";
import type { WatchEvent } from "@quorate/client";
import { toWatchEvent, responseHeader, type RequestLogin } from "@quorate/client/internal";
import { etcdserverpb, saturatingNumber, signedId } from "@quorate/protocol";
import { eventFieldLines, eventJson, renderEvent, type WatchFlags } from "../client/watch-command";
import type { EndpointTransport } from "../endpoints/endpoint-transport";
import type { WatchResponse } from "../endpoints/endpoint-watch";
import { goQuoted } from "../output/go-quote";
import { headerFields } from "../output/kv-fields";
import { headerJson } from "../output/kv-json";
import { fieldLines, jsonLine, parseOutputFormat } from "../output/output-format";
import { resultEscaper } from "../output/simple-text";
import { CommandError } from "../terminal/command-error";
import { WatchResponses, type WatchedKeys } from "./watch-responses";

export interface PrintedWatchRequest extends WatchedKeys {
  /** The program and arguments to run for each event. Empty if no command is run. */
  readonly command: readonly string[];
}

type ResponseRenderer = (response: WatchResponse) => Uint8Array;

interface Watcher {
  /** The program and arguments to run for each event. Empty if no command is run. */
  readonly command: readonly string[];
  readonly onCanceled: () => void;
}

/** A watch stream that prints its responses as etcdctl does, and runs the commands of its watchers. */
export class PrintedWatch implements Disposable {
  /** Rejects if the server refuses a watcher, or a command fails. */
  readonly failure: Promise<never>;
  readonly #stream: WatchResponses;
  readonly #watchers = new Map<number, Watcher>();
  /**
   * The watchers whose creation the server hasn't confirmed yet. A progress request is held back until all
   * watchers are confirmed, because the request would overtake their creation.
   */
  readonly #unconfirmedWatchers = new Set<number>();
  #isProgressRequestPending = false;

  constructor(
    transport: EndpointTransport,
    login: RequestLogin | undefined,
    private readonly render: ResponseRenderer,
  ) {
    this.#stream = new WatchResponses(transport, login, (response) => this.#print(response));
    this.failure = this.#stream.failure;
  }

  /**
   * Adds a watcher. The promise resolves only if the server cancels the watcher because its next revision has
   * been compacted.
   */
  add({ command, ...keys }: PrintedWatchRequest): Promise<void> {
    const watchId = this.#stream.add(keys);
    this.#unconfirmedWatchers.add(watchId);
    return new Promise((onCanceled) => this.#watchers.set(watchId, { command, onCanceled }));
  }

  /** Asks the server for a progress notification, as soon as it has confirmed all watchers. */
  progress(): void {
    this.#isProgressRequestPending = this.#unconfirmedWatchers.size > 0;
    if (!this.#isProgressRequestPending) this.#stream.progress();
  }

  [Symbol.dispose](): void {
    this.#stream[Symbol.dispose]();
  }

  async #print(response: WatchResponse): Promise<void> {
    const { created, canceled, events } = response;
    const responseWatchId = Number(signedId(response.watchId));
    if (this.#unconfirmedWatchers.delete(responseWatchId) && this.#isProgressRequestPending) this.progress();
    if (created && !canceled) return;
    const { revision } = responseHeader(response);
    for (const [watcherNumber, watcher] of this.#watchers) {
      // A response with the watch id -1 is a progress notification for all watchers.
      if (responseWatchId !== watcherNumber && responseWatchId !== -1) continue;
      if (canceled)
        process.stderr.write("watch was canceled (etcdserver: mvcc: required revision has been compacted)\n");
      else if (events.length === 0) process.stdout.write(`progress notify: ${revision}\n`);
      await new Promise((onWritten) => process.stdout.write(this.render(response), onWritten));
      for (const event of events) await runEventCommand(toWatchEvent(event), revision, watcher.command);
      if (canceled && this.#watchers.delete(watcherNumber)) watcher.onCanceled();
    }
  }
}

/**
 * Returns the function that formats watch responses for `-w`.
 *
 * @throws {CommandError} The format is unknown.
 */
export function responseRenderer(flags: WatchFlags): ResponseRenderer {
  if (flags.writeOut === "protobuf")
    return ({ header = null, events, canceled, compactRevision }) =>
      etcdserverpb.WatchResponse.encode({
        header,
        events,
        ...(canceled && { canceled, compactRevision }),
      }).finish();
  const format = parseOutputFormat(flags.writeOut);
  const escapeResult = resultEscaper(flags, format);
  return (response) => {
    const header = responseHeader(response);
    const events = response.events.map(toWatchEvent);
    if (format === "fields")
      return Buffer.concat([fieldLines(headerFields(header)), ...events.map(eventFieldLines)]);
    if (format !== "json")
      return Buffer.concat(events.map((event) => renderEvent(escapeResult(event), format)));
    return jsonLine({
      Header: headerJson(header),
      Events: events.map(eventJson),
      CompactRevision: saturatingNumber(response.compactRevision),
      Canceled: response.canceled,
      Created: false,
    });
  };
}

/**
 * Runs the watch's command for one event. As in etcdctl, the event is passed in environment variables, whose
 * values are quoted in Go's syntax.
 *
 * @throws {CommandError} The command fails, which ends the watch.
 */
async function runEventCommand(
  { type, keyValue }: WatchEvent,
  revision: number,
  [program, ...args]: readonly string[],
): Promise<void> {
  if (program === undefined) return;
  const env = {
    ...process.env,
    ETCD_WATCH_REVISION: String(revision),
    ETCD_WATCH_EVENT_TYPE: goQuoted(type.toUpperCase()),
    ETCD_WATCH_KEY: goQuoted(keyValue.key),
    ETCD_WATCH_VALUE: goQuoted(keyValue.value),
  };
  let failureReason: string;
  try {
    const child = spawn(program, args, { stdio: ["ignore", "inherit", "inherit"], env });
    await once(child, "exit");
    if (child.exitCode === 0) return;
    failureReason = child.signalCode ?? `exit status ${child.exitCode}`;
  } catch (error) {
    const isTooLarge = (error as NodeJS.ErrnoException).code === "E2BIG";
    failureReason = isTooLarge ? "the value is too large for a variable" : messageOf(error);
  }
  throw new CommandError(
    `The command ${program} has failed at revision ${keyValue.modRevision}: ${failureReason}.`,
  );
}
