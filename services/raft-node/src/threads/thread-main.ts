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
  /** The data that is posted to the main thread once the actor is ready. */
  readonly started: Readonly<Record<string, unknown>>;
  readonly close: () => PromiseLike<void>;
}

/** Sends a worker thread's reports to the main thread, without delay. */
export interface Reports<Report> extends ActorRef<Report> {
  /** Sends several reports, and wakes the main thread only once. */
  tellAll(reports: readonly Report[]): void;
}

/**
 * Runs one actor in this worker thread until the main thread asks it to close. An error while opening is
 * reported as a failed start. A later error ends the thread, and the main thread then ends the process.
 */
export async function runThread<Data, Message, Report>(
  codecs: { readonly messages: ChannelCodec<Message>; readonly reports: ChannelCodec<Report> },
  open: (
    data: Data,
    reports: Reports<Report>,
    gcScheduler: GcScheduler | undefined,
  ) => Promise<ThreadActor<Message>>,
): Promise<void> {
  const { data, channels, pulse } = workerData as ThreadData<Data>;
  const mainThreadPort = parentPort!;
  const gcScheduler = startGcScheduler(threadName as ThreadName);
  onLookupBytes(() => gcScheduler?.check());
  countEngineCalls(new ThreadPulse(pulse).startTicking());
  watchDatabaseFiles((text) => mainThreadPort.postMessage({ kind: "files-changed", text }));
  // An uncaught error reaches the main thread as a clone, and cloning drops the codes of nested errors. So
  // convert the error before it is cloned.
  process.once("uncaughtException", (error) => {
    throw asError(error);
  });
  // Only the main thread has a logger, so failures are forwarded to it.
  onTelemetryFailure((part, error) => mainThreadPort.postMessage({ kind: "telemetry-failed", part, error }));
  const sender = new ChannelSender(channels.reports, codecs.reports);
  let threadActor: ThreadActor<Message>;
  try {
    threadActor = await open(
      data,
      {
        tell: (report) => sender.send([report]),
        tellAll: (reports) => sender.send(reports),
      },
      gcScheduler,
    );
  } catch (error) {
    const { code = "unknown", message } = asError(error) as { code?: string; message: string };
    mainThreadPort.postMessage({ kind: "start-failed", code, message });
    mainThreadPort.close();
    return;
  }
  const { actor } = threadActor;
  const receiver = new ChannelReceiver(channels.messages, codecs.messages, (messages) => {
    for (const message of messages) actor.receive(message);
    actor.turnEnded?.();
  });
  // The main thread sends only one message on this port: the request to close. The listener also keeps this
  // thread alive.
  mainThreadPort.on("message", () => void close());
  mainThreadPort.postMessage({ kind: "started", ...threadActor.started });

  async function close(): Promise<void> {
    receiver.close();
    await threadActor.close();
    mainThreadPort.postMessage({ kind: "closed" });
    mainThreadPort.close();
  }
}
