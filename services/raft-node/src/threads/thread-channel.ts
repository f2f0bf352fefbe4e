import { types } from "node:util";
import { MessageChannel, type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import { RecordMemory, RecordReader, RecordWriter } from "./records";

/** Encodes and decodes the messages of a thread channel. */
export interface ChannelCodec<Message> {
  /**
   * Writes a frequent message as numbers and bytes.
   *
   * @returns False if the message is to be cloned instead.
   */
  write(message: Message, record: RecordWriter): boolean;
  read(record: RecordReader): Message;
  /** True if the receiver needs the bytes of a record only in the turn in which it gets them. */
  readonly isBorrowed?: boolean;
  /** Prepares a message for cloning. */
  pack(message: Message): Packed;
  unpack(value: never): Message;
}

/** A value to clone, and the buffers that are moved instead of copied. */
export interface Packed {
  readonly value: unknown;
  readonly transfer: readonly ArrayBuffer[];
}

/** What one thread needs to use a channel. */
export interface ChannelEnd {
  readonly counters: SharedArrayBuffer;
  readonly records: SharedArrayBuffer;
  readonly port: MessagePort;
}

/** The shared memory for waiting records. Records that don't fit go through the port. */
const SHARED_BYTES = 64 * 1024;

/**
 * The indexes of a channel's shared counters: the numbers of messages sent and taken, and the positions of
 * the first waiting record and of their end.
 */
const SENT = 0;
const TAKEN = 1;
const FIRST = 2;
const END = 3;

/**
 * Opens a thread channel, which carries messages from one thread to another, in order. Small frequent
 * messages are written to shared memory, which costs far less than cloning them. All others go through a
 * port, and the counters tell where they belong in the order.
 */
export function openThreadChannel(): { readonly sending: ChannelEnd; readonly receiving: ChannelEnd } {
  const { port1, port2 } = new MessageChannel();
  const counters = new SharedArrayBuffer(4 * Int32Array.BYTES_PER_ELEMENT);
  const records = new SharedArrayBuffer(SHARED_BYTES);
  return { sending: { counters, records, port: port1 }, receiving: { counters, records, port: port2 } };
}

export class ChannelSender<Message> {
  readonly #counters: Int32Array;
  readonly #record: RecordWriter;
  readonly #port: MessagePort;
  #sent = 0;
  #end = 0;

  constructor(
    { counters, records, port }: ChannelEnd,
    private readonly codec: ChannelCodec<Message>,
  ) {
    this.#counters = new Int32Array(counters);
    this.#record = new RecordWriter(new RecordMemory(records));
    this.#port = port;
  }

  /** Sends the messages, and wakes the receiver once. It gets all of them in one turn. */
  send(messages: readonly Message[]): void {
    const counters = this.#counters;
    // A receiver that has taken everything doesn't look at the positions. So the memory can be used from its
    // start again.
    if (Atomics.load(counters, TAKEN) === this.#sent) {
      this.#end = 0;
      counters[END] = 0;
      counters[FIRST] = 0;
    }
    for (const message of messages) this.#put(message);
    Atomics.store(counters, END, this.#end);
    Atomics.store(counters, SENT, this.#sent);
    Atomics.notify(counters, SENT);
  }

  #put(message: Message): void {
    const record = this.#record;
    record.begin(this.#end);
    record.number(this.#sent);
    this.#sent = (this.#sent + 1) | 0;
    const isRecord = this.codec.write(message, record);
    const overflowBuffer = record.finish();
    if (!isRecord) {
      const { value, transfer } = this.codec.pack(message);
      this.#port.postMessage(value, transfer as ArrayBuffer[]);
    } else if (overflowBuffer === undefined) this.#end = record.end;
    else this.#port.postMessage(overflowBuffer, [overflowBuffer]);
  }
}

export class ChannelReceiver<Message> {
  readonly #counters: Int32Array;
  readonly #memory: RecordMemory;
  readonly #record: RecordReader;
  readonly #port: MessagePort;
  #taken = 0;
  #isClosed = false;
  /** The buffers of borrowed records that came through the port. */
  readonly #borrowed: ArrayBuffer[] = [];

  /** @param receive Gets all messages that have arrived. The channel doesn't keep the thread alive. */
  constructor(
    { counters, records, port }: ChannelEnd,
    private readonly codec: ChannelCodec<Message>,
    private readonly receive: (messages: readonly Message[]) => void,
  ) {
    this.#counters = new Int32Array(counters);
    this.#memory = new RecordMemory(records);
    this.#record = new RecordReader(this.#memory);
    this.#port = port;
    this.#wait();
  }

  /** Delivers the messages that have arrived, and no later ones. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#take();
    this.#port.close();
    Atomics.notify(this.#counters, SENT); // ends the wait, which would keep this object for ever
  }

  #wait(): void {
    const waiting = Atomics.waitAsync(this.#counters, SENT, this.#taken);
    if (waiting.async) void waiting.value.then(this.#wake);
    else setImmediate(this.#wake); // timers and sockets get their turn first
  }

  readonly #wake = (): void => {
    if (this.#isClosed) return;
    this.#take();
    this.#wait();
  };

  #take(): void {
    const counters = this.#counters;
    const sent = Atomics.load(counters, SENT);
    if (sent === this.#taken) return;
    const end = Atomics.load(counters, END);
    const record = this.#record;
    record.position = counters[FIRST]!;
    const messages: Message[] = [];
    for (; this.#taken !== sent; this.#taken = (this.#taken + 1) | 0) {
      const isShared = record.position < end && this.#memory.numbers[record.position] === this.#taken;
      messages.push(isShared ? this.#read(record) : this.#fromPort());
    }
    counters[FIRST] = record.position;
    Atomics.store(counters, TAKEN, sent);
    this.receive(messages);
    // Free the borrowed buffers now, so that their memory is reused. The garbage collector would first let
    // megabytes of new memory be allocated.
    while (this.#borrowed.length > 0) this.#borrowed.pop()!.transfer(0);
  }

  #fromPort(): Message {
    const posted: unknown = receiveMessageOnPort(this.#port)!.message;
    if (!types.isArrayBuffer(posted)) return this.codec.unpack(posted as never);
    if (this.codec.isBorrowed === true) this.#borrowed.push(posted);
    return this.#read(new RecordReader(new RecordMemory(posted)));
  }

  #read(record: RecordReader): Message {
    record.position += 1; // the number of the message
    return this.codec.read(record);
  }
}
