import type { VirtualTime } from "@quorate/base";
import type { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { between, Cuts, type Direction } from "./cuts";

const BROKERS = 3;
/**
 * Messages over a broken route are lost silently until the brokers notice. After that, they report that there
 * are no responders behind it.
 */
const NOTICED_AFTER_MS = 200;

/**
 * Three brokers on one network. Each client is connected to one of them. Brokers forward messages of their
 * clients, but not those of other brokers. So a cut route separates the clients of two brokers, while those
 * of the third reach all others. When a broker crashes, its clients lose the messages in transit and connect
 * to another one.
 */
export class SimulatedBrokers {
  readonly #brokerByClient = new Map<string, number>();
  readonly #down = new Set<number>();
  readonly #cutRoutes = new Map<number, () => void>();
  readonly #hidden: Cuts;

  constructor(
    names: readonly string[],
    private readonly dependencies: {
      readonly time: VirtualTime;
      readonly network: MemoryNetwork;
      readonly cuts: Cuts;
    },
  ) {
    names.forEach((name, index) => this.#brokerByClient.set(name, index % BROKERS));
    const { faults } = dependencies.network;
    this.#hidden = new Cuts({
      cutOneWay: (from, to) => faults.hideOneWay(from, to),
      mendOneWay: (from, to) => faults.showOneWay(from, to),
    });
  }

  /** @returns `undefined` if no other broker is running. */
  crash(pick: number, reconnectMs: number): (() => void) | undefined {
    const broker = pick % BROKERS;
    if (this.#down.has(broker) || this.#down.size === BROKERS - 1) return undefined;
    const { network, time } = this.dependencies;
    this.#down.add(broker);
    const lost = this.#clientsOf(broker);
    for (const [index, name] of lost.entries()) {
      network.disconnect(name);
      this.#brokerByClient.set(name, this.#pickOtherBroker(broker, index));
      // The clients find another broker one after the other: half of them are faster than the rest.
      time.setTimer((reconnectMs * (index + 1)) / lost.length, () => network.reconnect(name));
    }
    this.#updateCuts();
    return () => void this.#down.delete(broker);
  }

  /** A paused broker delays the messages of its clients, and loses none. */
  pause(pick: number, untilMs: number): void {
    const { network } = this.dependencies;
    const clients = this.#clientsOf(pick % BROKERS);
    for (const [from, to] of between(clients, [...this.#brokerByClient.keys()]))
      network.faults.clogOneWay(from, to, untilMs);
  }

  /** Cuts the route between two brokers until the returned function is called. */
  cutRoute(pick: number): (() => void) | undefined {
    const uninvolvedBroker = pick % BROKERS;
    if (this.#cutRoutes.has(uninvolvedBroker)) return undefined;
    this.#cutRoutes.set(uninvolvedBroker, this.#cut(this.#routeWithout(uninvolvedBroker)));
    return () => {
      this.#cutRoutes.get(uninvolvedBroker)?.();
      this.#cutRoutes.delete(uninvolvedBroker);
    };
  }

  /** After clients have moved, the same route separates other clients. */
  #updateCuts(): void {
    for (const [spared, mend] of this.#cutRoutes) {
      mend();
      this.#cutRoutes.set(spared, this.#cut(this.#routeWithout(spared)));
    }
  }

  #cut(directions: readonly Direction[]): () => void {
    const { cuts, time } = this.dependencies;
    const mend = cuts.cut(directions);
    let show: (() => void) | undefined;
    const notice = time.setTimer(NOTICED_AFTER_MS, () => (show = this.#hidden.cut(directions)));
    return () => {
      notice.cancel();
      show?.();
      mend();
    };
  }

  /** All directions over the route between the two brokers other than `spared`. */
  #routeWithout(spared: number): Direction[] {
    const [left, right] = [1, 2].map((offset) => this.#clientsOf((spared + offset) % BROKERS));
    return between(left!, right!);
  }

  #pickOtherBroker(broker: number, index: number): number {
    const running = Array.from({ length: BROKERS }, (_, number) => number).filter(
      (number) => number !== broker && !this.#down.has(number),
    );
    return running[index % running.length]!;
  }

  #clientsOf(broker: number): string[] {
    return [...this.#brokerByClient].filter(([, home]) => home === broker).map(([name]) => name);
  }
}
