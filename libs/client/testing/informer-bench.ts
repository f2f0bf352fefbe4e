import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import { Subjects } from "@quorate/wire";
import type { Informer, InformerOptions } from "../src/informer/informer";
import type { InformerEvent } from "../src/informer/informer-event";
import type { InformerEvents } from "../src/informer/informer-events";
import { prefix } from "../src/values/key-range";
import { QuorateClient } from "../src/quorate-client";
import { ScriptedStore } from "./scripted-store";

/** A store and a client in virtual time, for tests of informers. */
export class InformerBench {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly store = new ScriptedStore({
    network: this.network,
    subjects: new Subjects(parseClusterName("test")),
  });
  #ids = 100n;
  readonly client = new QuorateClient(
    { cluster: "test", timeoutMs: 1000 },
    {
      transport: this.network.connect("client"),
      clock: this.time,
      scheduler: this.time,
      randomId: () => (this.#ids += 1n),
    },
  );

  /** Makes an informer of all keys that start with `/`. Values are text, and `?` is invalid. */
  informer(options: Partial<InformerOptions<string>> = {}): Informer<string> {
    return this.client.informer(prefix("/"), {
      decode: ({ text }) => {
        if (text === "?") throw new TypeError("what?");
        return text;
      },
      ...options,
    });
  }

  /** Lets time pass in small steps, so that promises settle between timers. */
  async pass(ms: number): Promise<void> {
    const stepMs = ms > 100 ? 10 : 1;
    for (let passed = 0; passed < ms; passed += stepMs) {
      await promisesSettled();
      this.time.advance(stepMs);
    }
    await promisesSettled();
  }

  /** Lets time pass until the promise has settled, for a minute at most. */
  async settled<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => void (isDone = true);
    promise.then(done, done);
    for (let turn = 0; turn < 60_000 && !isDone; turn += 1) {
      await promisesSettled();
      if (!isDone) this.time.advance(1);
    }
    if (!isDone) throw new Error("It has not settled within a minute");
    return promise;
  }

  /** Returns the next event as text: `+/a=1@2`, `~/a=1>2@3`, `-/a=2@4`, `!/a=2@5`, or `end`. */
  async next<T>(events: InformerEvents<T>): Promise<string> {
    const { value } = await this.settled(events.next());
    return value === undefined ? "end" : formatEvent(value);
  }

  /** Returns the next `count` events as text. */
  async nextEvents<T>(events: InformerEvents<T>, count: number): Promise<string[]> {
    const received: string[] = [];
    while (received.length < count) received.push(await this.next(events));
    return received;
  }
}

/** Lets chains of promises run until they wait for a timer. */
async function promisesSettled(): Promise<void> {
  for (let turn = 0; turn < 12; turn += 1) await Promise.resolve();
}

function formatEvent<T>(event: InformerEvent<T>): string {
  const { keyText, revision } = event;
  const old = "old" in event && event.old !== undefined ? String(event.old.value) : "";
  switch (event.type) {
    case "added":
      return `+${keyText}=${String(event.new.value)}@${revision}`;
    case "updated":
      return `~${keyText}=${old}>${String(event.new.value)}@${revision}`;
    case "deleted":
      return `-${keyText}=${old}@${revision}`;
    case "invalid":
      return `!${keyText}=${old}@${revision}`;
  }
}
