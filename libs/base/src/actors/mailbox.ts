import { Deque } from "../deque";
import { invariant } from "../invariant";
import type { Scheduler } from "../clock";
import type { Actor, ActorRef } from "./actor";

export interface MailboxOptions {
  /** The actor's name, for error messages. */
  readonly name: string;
  /**
   * The maximum number of waiting messages. An open mailbox never drops messages, so exceeding the capacity
   * is an invariant error, which ends the process. Code that accepts work from outside must therefore refuse
   * the work before the mailbox is full.
   */
  readonly capacity: number;
  /**
   * The maximum number of messages that the actor handles in one batch (a turn), before it yields to other
   * tasks.
   */
  readonly turnMax: number;
}

/**
 * Queues messages for one actor, and delivers them in batches. Each batch, called a turn, is one task of the
 * scheduler.
 */
export class Mailbox<M> implements ActorRef<M> {
  readonly #queue = new Deque<M>();
  #isRunScheduled = false;
  #isClosed = false;

  constructor(
    private readonly options: MailboxOptions,
    private readonly dependencies: { readonly actor: Actor<M>; readonly scheduler: Scheduler },
  ) {}

  get size(): number {
    return this.#queue.size;
  }

  tell(message: M): void {
    if (this.#isClosed) return;
    invariant(this.#queue.size < this.options.capacity, "a mailbox never outgrows its capacity", {
      actor: this.options.name,
      capacity: this.options.capacity,
    });
    this.#queue.push(message);
    if (this.#isRunScheduled) return;
    this.#isRunScheduled = true;
    this.dependencies.scheduler.post(this.#deliverBatch);
  }

  /** Closes the mailbox. Waiting messages and all later messages are dropped. */
  close(): void {
    this.#isClosed = true;
    this.#queue.drain();
  }

  readonly #deliverBatch = (): void => {
    const { actor, scheduler } = this.dependencies;
    for (let handledCount = 0; handledCount < this.options.turnMax && !this.#isClosed; handledCount += 1) {
      const message = this.#queue.shift();
      if (message === undefined) break;
      actor.receive(message);
    }
    if (this.#isClosed) return;
    actor.turnEnded?.();
    this.#isRunScheduled = this.#queue.size > 0;
    if (this.#isRunScheduled) scheduler.post(this.#deliverBatch);
  };
}
