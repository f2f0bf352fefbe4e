import { randomBytes, randomUUID } from "node:crypto";
import { pause, systemClock, hexId } from "@quorate/base";
import {
  founderAnswer,
  afterSuccession,
  type Answers,
  type Application,
  type Drawn,
  type Flags,
  type MemberRecord,
  type Network,
  type Question,
  type Wait,
} from "@quorate/lifecycle";
import {
  recoverMember,
  readRecord,
  writeRecord,
  hindranceOnDisk,
  setDataAside,
} from "@quorate/member-folder";
import type { MemberId } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";
import { askForPast, askLeaderAt, collectNotices, type PeerAccess } from "../healing/ask-leader";
import type { Applicant } from "../healing/heal-messages";
import { continueLog } from "../startup/force-new-cluster/force-new-cluster";
import { Founders } from "./founders";
import { measureCopy, storedVoters, readLogEnd } from "./measure-copy";

/** The options of a raft-node that its start needs. */
export interface HostOptions extends Pick<Applicant, "name" | "peerUrls" | "clientUrls" | "onlyAdds"> {
  /** The raft-node's directory. */
  readonly dataDir: string;
  readonly autoHealLimit: number;
}

const RETRY_MS = 200;

/** What the hosts of `quorate member` and of a raft-node share: the raft-node's directory, and the subjects between raft-nodes. */
export abstract class BaseHost implements AsyncDisposable {
  network: Network | undefined;
  /** By the member id under which they have logged in. */
  readonly #connections = new Map<bigint | undefined, PeerAccess>();
  #founders: Founders | undefined;

  abstract flags(): Flags;

  protected abstract get options(): HostOptions;

  /** Connects with the permissions of a raft-node. @param as `undefined`: the id that the flags give, if any. */
  protected abstract logIn(as: bigint | undefined): Promise<PeerAccess>;

  draw(): Drawn {
    const id = (): bigint => randomBytes(8).readBigUInt64BE();
    return { directoryId: randomUUID(), memberId: id() | 1n, clusterId: { renamed: id(), separated: id() } };
  }

  async ask(question: Question): Promise<Partial<Answers>> {
    const { dataDir, autoHealLimit: perHourMax } = this.options;
    switch (question.about) {
      case "founders":
        return { founders: await (await this.#foundersAs(question.self)).ask() };
      case "notices":
        return { notices: await collectNotices(await this.#access(undefined)) };
      case "past":
        return { past: await askForPast(question, await this.#access(undefined)) };
      case "trial":
      case "verdict": {
        const { about, leader, application } = question;
        const request = {
          kind: "admit",
          applicant: applicantOf(this.options, application),
          isTrial: about === "trial",
        } as const;
        // A broker that forbids the new id says so now, before the leader has admitted it.
        const verdict = await askLeaderAt(leader, request, await this.#access(application.id));
        return about === "trial" ? { trial: verdict } : { verdict: { ...verdict, askedId: application.id } };
      }
      case "copy":
        return { copy: await measureCopy(dataDir, question.fromIndex) };
      case "log":
        return { log: await readLogEnd(dataDir) };
      case "voters":
        return { voters: await storedVoters(dataDir) };
      case "room":
        return {
          room: { hindrance: hindranceOnDisk(dataDir, question.part, { perHourMax, now: Date.now() }) },
        };
      case "greetings":
      case "callers":
      case "members":
      case "reports":
        throw new TypeError(`only quorate member can ask for ${question.about}`);
    }
  }

  record(): MemberRecord {
    return readRecord(this.options.dataDir);
  }

  async write(record: MemberRecord): Promise<void> {
    await this.store(record);
    if (record.agreement !== undefined) void this.#founders?.ask(); // tells the others at once that this founder has agreed
  }

  setAside(part: "state" | "data" | "member"): Promise<string | undefined> {
    const { dataDir } = this.options;
    return Promise.resolve(part === "state" ? recoverMember(dataDir) : setDataAside(dataDir));
  }

  pause({ ms }: Wait): Promise<void> {
    return ms === undefined && this.#founders !== undefined
      ? this.#founders.pause()
      : pause(ms ?? RETRY_MS, systemClock);
  }

  /** Closes the connections. Until then this process answers the other founders, so call it once the raft-node does. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#founders?.[Symbol.dispose]();
    this.#founders = undefined;
    const connections = [...this.#connections.values()];
    this.#connections.clear();
    for (const { transport } of connections) await transport[Symbol.asyncDispose]();
  }

  /** Each step may be repeated, and the record names the succession until all are on disk. */
  protected async finishSuccession(dataDir: string, logger: Logger): Promise<void> {
    const succession = this.record().succession!;
    const { lineage, isSource } = succession;
    await continueLog(dataDir, succession);
    const record = afterSuccession(this.record(), lineage);
    await this.store(record);
    await this.store({ ...record, succession: undefined });
    logger.warn(`failover: this member ${isSource ? "begins" : "follows"} the new cluster with its data`, {
      clusterId: hexId(lineage.clusterId),
    });
  }

  protected store(record: MemberRecord): Promise<void> {
    return Promise.resolve(writeRecord(this.options.dataDir, record));
  }

  async #access(id: bigint | undefined): Promise<PeerAccess> {
    // Only the user of a raft-node may be limited to one id.
    const as = this.flags().givenIds && id;
    const access = this.#connections.get(as) ?? (await this.logIn(as));
    this.#connections.set(as, access);
    return access;
  }

  async #foundersAs(self: bigint): Promise<Founders> {
    const { founders } = this.flags();
    const others = founders.filter(({ id }) => id !== self);
    const answer = (): ReturnType<typeof founderAnswer> => founderAnswer(this.record(), this.flags());
    return (this.#founders ??= new Founders(
      { self, others: () => others, answer },
      await this.#access(undefined),
    ));
  }
}

/** Returns this process as an applicant to the leader. */
export function applicantOf(
  { name, peerUrls, clientUrls, onlyAdds }: Omit<HostOptions, "dataDir" | "autoHealLimit">,
  { id, formerId, requestedRole, clusterId, committed }: Application,
): Applicant {
  const ids = { id: id as MemberId, formerId: formerId as MemberId | undefined, clusterId };
  return {
    ...ids,
    name,
    peerUrls,
    clientUrls,
    wish: requestedRole,
    onlyAdds,
    committed,
    clusterVersionMax: CLUSTER_VERSION_MAX,
  };
}
