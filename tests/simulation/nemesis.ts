import { returningLeader } from "./faults/returning-leader";
import * as hosts from "./faults/host-faults";
import * as networks from "./faults/network-faults";
import * as nodes from "./faults/node-faults";
import { upset } from "./faults/upset";
import * as witnesses from "./faults/witness-faults";
import { NOTHING_TO_END, type FaultInjector, type EndFault, type World } from "./faults/world";
import type { FaultKind, Schedule, ScheduleItem } from "./schedule";

const INJECTORS: { readonly [K in FaultKind]: FaultInjector<K> } = {
  crash: nodes.crash,
  "crash-all": nodes.crashAll,
  "crash-at": nodes.crashAt,
  "restart-storm": nodes.restartStorm,
  pause: nodes.pause,
  "foreign-cluster": nodes.foreignCluster,
  "crash-watching": nodes.crashWatching,
  upset,
  "sync-error": hosts.syncError,
  "disk-full": hosts.diskFull,
  "slow-sync": hosts.slowSync,
  "clock-rate": hosts.clockRate,
  "clock-stall": hosts.clockStall,
  isolate: networks.isolate,
  "isolate-watching": networks.isolateWatching,
  halves: networks.halves,
  bridge: networks.bridge,
  ring: networks.ring,
  "one-way": networks.oneWay,
  clog: networks.clog,
  disconnect: networks.disconnect,
  "slow-consumer": networks.disconnect,
  replay: networks.replay,
  "network-quality": networks.networkQuality,
  "returning-leader": returningLeader,
  "broker-crash": networks.brokerCrash,
  "broker-pause": networks.brokerPause,
  "route-cut": networks.routeCut,
  "store-fault": witnesses.storeFault,
  "store-emptied": witnesses.storeEmptied,
  stop: witnesses.stop,
  "lose-half": witnesses.loseHalf,
  "set-witness": ({ operator, reliesOnWitness }, { address }) =>
    !(reliesOnWitness && address === "") && operator?.setWitness(address) === true
      ? NOTHING_TO_END
      : undefined,
  roll: nodes.roll,
  join: ({ join }, { caller }) => {
    join(caller);
    return NOTHING_TO_END;
  },
  order: ({ operator }, { action, pick }) =>
    operator?.act(action, pick) === true ? NOTHING_TO_END : undefined,
  compact: ({ compact }, { behind }) => {
    compact(behind);
    return NOTHING_TO_END;
  },
};

/** How often each kind of fault really occurred. */
export type FaultCounts = Partial<Record<FaultKind, number>>;

/** Applies the faults of a schedule to the cluster. The name comes from Jepsen. */
export class Nemesis {
  readonly counts: FaultCounts = {};
  readonly #activeFaults = new Set<EndFault>();
  #stopped = false;

  constructor(
    private readonly schedule: Schedule,
    private readonly world: World,
  ) {}

  start(): void {
    for (const item of this.schedule) {
      if (item.atMs === 0) this.#begin(item);
      else this.world.time.setTimer(item.atMs, () => this.#begin(item));
    }
  }

  /** Ends all faults. Members that no fault would start again stay down. */
  stop(): void {
    this.#stopped = true;
    for (const end of this.#activeFaults) end();
    const { network, members } = this.world;
    network.heal();
    network.faults.setEverywhere({ delayMs: { min: 0, max: 1 } });
    for (const member of members) member.resume();
  }

  #begin(item: ScheduleItem): void {
    if (this.#stopped) return;
    const { kind } = item;
    const end = (INJECTORS[kind] as FaultInjector<FaultKind>)(this.world, item);
    if (end === undefined) return;
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
    if (item.forMs === 0) return end();
    this.#activeFaults.add(end);
    this.world.time.setTimer(item.forMs, () => {
      if (this.#activeFaults.delete(end) && !this.#stopped) end();
    });
  }
}
