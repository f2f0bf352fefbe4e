import { types } from "node:util";
import { MessageChannel, type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import { RecordMemory, RecordReader, RecordWriter } from "./records";

/** Encodes and decodes the messages of a thread channel. */
export interface ChannelCodec<Message> {
  /**
   * Encodes a frequent kind of message as a record of numbers and bytes in shared memory.
   *
   * @returns False if the message must be sent by structured clone instead.
   */
  write(message: Message, record: RecordWriter): boolean;
  read(record: RecordReader): Message;
  /**
   * True if the receiver needs a message's bytes only while it handles that batch of messages, so that they
   * can be freed right afterwards.
   */
  readonly isBorrowed?: boolean;
  /** Prepares a message for `postMessage`, which sends it by structured clone. */
  pack(message: Message): Packed;
  /** Reverses `pack` in the receiving thread. */
  unpack(value: never): Message;
}

/** A value to clone, and the buffers that are moved instead of copied. */
export interface Packed {
  readonly value: unknown;
  readonly transfer: readonly ArrayBuffer[];
}

/** What one thread needs to use a channel. */
export interface ChannelEnd {
  /** The shared counters of sent and received messages, and the positions of the unread records. */
  readonly counters: SharedArrayBuffer;
  /** The shared memory that holds the encoded messages. */
  readonly records: SharedArrayBuffer;
  readonly port: MessagePort;
}

/**
 * The size of the shared memory for encoded messages. Messages that don't fit are sent through the
 * `MessagePort`.
 */
const SHARED_BUFFER_BYTES = 64 * 1024;

/**
 * The indexes of a channel's shared counters: the number of messages sent, the number received, and the start
 * and end positions of the unread records.
 */
const SENT_COUNT_SLOT = 0;
const RECEIVED_COUNT_SLOT = 1;
const UNREAD_START_SLOT = 2;
const UNREAD_END_SLOT = 3;

/**
 * Opens a thread channel, which carries messages from one thread to another, in order. Small frequent
 * messages are written to shared memory, which costs far less than cloning them. All other messages go
 * through a `MessagePort`. Sequence numbers let the receiver merge both paths in order.
 */
export function openThreadChannel(): { readonly sending: ChannelEnd; readonly receiving: ChannelEnd } {
  const { port1, port2 } = new MessageChannel();
  const counters = new SharedArrayBuffer(4 * Int32Array.BYTES_PER_ELEMENT);
  const records = new SharedArrayBuffer(SHARED_BUFFER_BYTES);
  return { sending: { counters, records, port: port1 }, receiving: { counters, records, port: port2 } };
}

export class ChannelSender<Message> {
  readonly #counters: Int32Array;
  readonly #recordWriter: RecordWriter;
  readonly #port: MessagePort;
  #sentCount = 0;
  #writePosition = 0;

  constructor(
    { counters, records, port }: ChannelEnd,
    private readonly codec: ChannelCodec<Message>,
  ) {
    this.#counters = new Int32Array(counters);
    this.#recordWriter = new RecordWriter(new RecordMemory(records));
    this.#port = port;
  }

  /** Sends the messages, and wakes the receiver once. The receiver gets all of them in one batch. */
  send(messages: readonly Message[]): void {
    const counters = this.#counters;
    // If the receiver has read all messages, it isn't using the start and end positions now. So the sender
    // can safely reset them, and write from the start of the shared memory again.
    if (Atomics.load(counters, RECEIVED_COUNT_SLOT) === this.#sentCount) {
      this.#writePosition = 0;
      counters[UNREAD_END_SLOT] = 0;
      counters[UNREAD_START_SLOT] = 0;
    }
    for (const message of messages) this.#writeMessage(message);
    Atomics.store(counters, UNREAD_END_SLOT, this.#writePosition);
    Atomics.store(counters, SENT_COUNT_SLOT, this.#sentCount);
    Atomics.notify(counters, SENT_COUNT_SLOT);
  }

  #writeMessage(message: Message): void {
    const record = this.#recordWriter;
    record.begin(this.#writePosition);
    record.number(this.#sentCount);
    this.#sentCount = (this.#sentCount + 1) | 0;
    const isEncodedAsRecord = this.codec.write(message, record);
    const overflowBuffer = record.finish();
    if (!isEncodedAsRecord) {
      const { value, transfer } = this.codec.pack(message);
      this.#port.postMessage(value, transfer as ArrayBuffer[]);
    } else if (overflowBuffer === undefined) this.#writePosition = record.end;
    else this.#port.postMessage(overflowBuffer, [overflowBuffer]);
  }
}

export class ChannelReceiver<Message> {
  readonly #counters: Int32Array;
  readonly #memory: RecordMemory;
  readonly #recordReader: RecordReader;
  readonly #port: MessagePort;
  #receivedCount = 0;
  #isClosed = false;
  /**
   * The buffers of records that were too large for shared memory, and so came through the `MessagePort`. They
   * are freed once their messages are handled. See `ChannelCodec.isBorrowed`.
   */
  readonly #buffersToFree: ArrayBuffer[] = [];

  /**
   * Starts waiting for messages. The wait doesn't keep the thread alive.
   *
   * @param receive Called with each batch of messages that have arrived.
   */
  constructor(
    { counters, records, port }: ChannelEnd,
    private readonly codec: ChannelCodec<Message>,
    private readonly receive: (messages: readonly Message[]) => void,
  ) {
    this.#counters = new Int32Array(counters);
    this.#memory = new RecordMemory(records);
    this.#recordReader = new RecordReader(this.#memory);
    this.#port = port;
    this.#waitForMessages();
  }

  /** Delivers the messages that have arrived, and no later ones. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#receivePending();
    this.#port.close();
    // Ends the pending wait, which would keep this object alive for ever.
    Atomics.notify(this.#counters, SENT_COUNT_SLOT);
  }

  #waitForMessages(): void {
    const waitResult = Atomics.waitAsync(this.#counters, SENT_COUNT_SLOT, this.#receivedCount);
    if (waitResult.async) void waitResult.value.then(this.#wake);
    else setImmediate(this.#wake); // timers and sockets get their turn first
  }

  readonly #wake = (): void => {
    if (this.#isClosed) return;
    this.#receivePending();
    this.#waitForMessages();
  };

  #receivePending(): void {
    const counters = this.#counters;
    const sentCount = Atomics.load(counters, SENT_COUNT_SLOT);
    if (sentCount === this.#receivedCount) return;
    const unreadEnd = Atomics.load(counters, UNREAD_END_SLOT);
    const record = this.#recordReader;
    record.position = counters[UNREAD_START_SLOT]!;
    const messages: Message[] = [];
    for (; this.#receivedCount !== sentCount; this.#receivedCount = (this.#receivedCount + 1) | 0) {
      const isInSharedMemory =
        record.position < unreadEnd && this.#memory.numbers[record.position] === this.#receivedCount;
      messages.push(isInSharedMemory ? this.#read(record) : this.#readFromPort());
    }
    counters[UNREAD_START_SLOT] = record.position;
    Atomics.store(counters, RECEIVED_COUNT_SLOT, sentCount);
    this.receive(messages);
    // Free these buffers now, so that their memory is reused. The garbage collector would free them only
    // after megabytes of further allocations.
    while (this.#buffersToFree.length > 0) this.#buffersToFree.pop()!.transfer(0);
  }

  #readFromPort(): Message {
    const portMessage: unknown = receiveMessageOnPort(this.#port)!.message;
    if (!types.isArrayBuffer(portMessage)) return this.codec.unpack(portMessage as never);
    if (this.codec.isBorrowed === true) this.#buffersToFree.push(portMessage);
    return this.#read(new RecordReader(new RecordMemory(portMessage)));
  }

  #read(record: RecordReader): Message {
    record.position += 1; // skip the message's sequence number
    return this.codec.read(record);
  }
}
