import { parentPort } from "node:worker_threads";
import { Mailbox, systemScheduler, type Actor, type ActorRef, asError } from "@quorate/base";
import type { Posted } from "./thread-ref";

export interface ThreadActor<Message> {
  readonly actor: Actor<Message>;
  /** Posted to the owner once the actor is ready. */
  readonly started: Readonly<Record<string, unknown>>;
  readonly close: () => PromiseLike<void>;
}

/** Far above the limits of Raft: only a bug reaches it. */
const MAILBOX_CAPACITY = 1_000_000;
const TURN_MAX = 4096;

/**
 * Runs one actor in this worker thread until it is told to close. An error while opening is reported. A later error
 * ends the thread, and the owner then ends the process.
 */
export async function runThread<Message, Report>(
  name: string,
  unpack: (posted: never) => Message,
  pack: (report: Report) => Posted<unknown>,
  open: (reports: ActorRef<Report>) => Promise<ThreadActor<Message>>,
): Promise<void> {
  const port = parentPort!;
  // The owner gets a copy of the error, in which the errors that it wraps have lost their codes.
  process.once("uncaughtException", (error) => {
    throw asError(error);
  });
  const reports: ActorRef<Report> = {
    tell(report) {
      const { value, transfer } = pack(report);
      port.postMessage(value, transfer as ArrayBuffer[]);
    },
  };
  let opened: ThreadActor<Message>;
  try {
    opened = await open(reports);
  } catch (error) {
    const { code = "unknown", message } = asError(error) as { code?: string; message: string };
    port.postMessage({ kind: "start-failed", code, message });
    port.close();
    return;
  }
  const mailbox = new Mailbox<Message>(
    { name, capacity: MAILBOX_CAPACITY, turnMax: TURN_MAX },
    { actor: opened.actor, scheduler: systemScheduler },
  );
  port.on("message", (posted: { kind: string }) => {
    if (posted.kind === "close") {
      // Waits for the turn that is already scheduled, so that earlier messages are handled.
      systemScheduler.post(() => void close());
    } else mailbox.tell(unpack(posted as never));
  });
  port.postMessage({ kind: "started", ...opened.started });

  async function close(): Promise<void> {
    mailbox.close();
    await opened.close();
    port.postMessage({ kind: "closed" });
    port.close();
  }
}
