import { parentPort, workerData, threadName } from "node:worker_threads";
import { type Actor, type ActorRef, asError } from "@quorate/base";
import { startGcScheduler, type GcScheduler, type ThreadName } from "@quorate/memory";
import { countEngineCalls, onLookupBytes, watchDatabaseFiles } from "@quorate/storage-rocksdb";
import { onTelemetryFailure } from "@quorate/telemetry";
import { type ChannelCodec, ChannelReceiver, ChannelSender } from "./thread-channel";
import type { ThreadData } from "./thread-ref";
import { ThreadPulse } from "./thread-watchdog";

export interface ThreadActor<Message> {
  readonly actor: Actor<Message>;
  /** Posted to the owner once the actor is ready. */
  readonly started: Readonly<Record<string, unknown>>;
  readonly close: () => PromiseLike<void>;
}

/** Sends reports to the owner at once. */
export interface Reports<Report> extends ActorRef<Report> {
  /** Wakes the owner only once. */
  tellAll(reports: readonly Report[]): void;
}

/**
 * Runs one actor in this worker thread until it is told to close. An error while opening is reported. A later
 * error ends the thread, and the owner then ends the process.
 */
export async function runThread<Data, Message, Report>(
  codecs: { readonly messages: ChannelCodec<Message>; readonly reports: ChannelCodec<Report> },
  open: (
    data: Data,
    reports: Reports<Report>,
    heapKeeper: GcScheduler | undefined,
  ) => Promise<ThreadActor<Message>>,
): Promise<void> {
  const { data, channels, pulse } = workerData as ThreadData<Data>;
  const port = parentPort!;
  const heapKeeper = startGcScheduler(threadName as ThreadName);
  onLookupBytes(() => heapKeeper?.check());
  countEngineCalls(new ThreadPulse(pulse).startTicking());
  watchDatabaseFiles((text) => port.postMessage({ kind: "files-changed", text }));
  // The owner gets a copy of the error, in which the errors that it wraps have lost their codes.
  process.once("uncaughtException", (error) => {
    throw asError(error);
  });
  // Only the main thread has a log.
  onTelemetryFailure((part, error) => port.postMessage({ kind: "telemetry-failed", part, error }));
  const sender = new ChannelSender(channels.reports, codecs.reports);
  let opened: ThreadActor<Message>;
  try {
    opened = await open(
      data,
      {
        tell: (report) => sender.send([report]),
        tellAll: (reports) => sender.send(reports),
      },
      heapKeeper,
    );
  } catch (error) {
    const { code = "unknown", message } = asError(error) as { code?: string; message: string };
    port.postMessage({ kind: "start-failed", code, message });
    port.close();
    return;
  }
  const { actor } = opened;
  const receiver = new ChannelReceiver(channels.messages, codecs.messages, (messages) => {
    for (const message of messages) actor.receive(message);
    actor.turnEnded?.();
  });
  // The only message at this port is the one to close. The listener also keeps the thread alive.
  port.on("message", () => void close());
  port.postMessage({ kind: "started", ...opened.started });

  async function close(): Promise<void> {
    receiver.close();
    await opened.close();
    port.postMessage({ kind: "closed" });
    port.close();
  }
}
