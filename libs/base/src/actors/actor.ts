/**
 * Sends messages to an actor. The sender doesn't know if the actor runs in this thread, in this process or
 * elsewhere.
 */
export interface ActorRef<M> {
  /**
   * Queues a message and returns at once. The actor handles the message later, when the scheduler next runs
   * its mailbox.
   */
  tell(message: M): void;
}

/**
 * An actor handles one message at a time, synchronously. It must not `await`, because state that was read
 * before an `await` may be outdated afterwards.
 */
export interface Actor<M> {
  receive(message: M): void;
  /**
   * Called at the end of a turn: when the mailbox is empty, or after `turnMax` messages. Flush collected work
   * here, so that a burst of messages costs only one write, one send and one sync.
   */
  turnEnded?(): void;
}
