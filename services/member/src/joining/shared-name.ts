import { pause, type Clock } from "@quorate/base";
import type { Greetings } from "@quorate/broker";
import { MEMBER_OPTIONS } from "../options/member-option-definitions";
import { brokerNameOf, titleIn } from "./broker-names";

/** The members of a takeover go on under another name than this one has. It must begin again with that name. */
export class OtherNameError extends Error {
  override readonly name = "OtherNameError";

  constructor(
    readonly cluster: string,
    /** The others did not come over to this member's name, although it was the first. */
    readonly gaveUpPreferredName = false,
  ) {
    super(`the other members call the cluster ${cluster}`);
  }
}

export interface SharedNameOptions {
  readonly cluster: string;
  /** Of etcd. */
  readonly clusterId: bigint;
  readonly peerUrls: readonly string[];
  /** See {@link OtherNameError}. Such a member must not go back at once. */
  readonly gaveUpPreferredName: boolean;
}

const GREETING_MS = 1000;
const PAUSE_MS = 200;
/** A member that keeps a later name for this long has taken over already, and can't change it. */
const PATIENCE_MS = 3000;

/**
 * The members of an etcd may have different tokens, but only brokers with the same name connect. So all go over to the first of the
 * names. This only brings them together: the name that lasts is part of their choice.
 */
export class SharedName implements Disposable {
  /** Other names than this member's, by peer URL. */
  readonly #heard = new Map<string, { readonly cluster: string; readonly since: number }>();
  #isDisposed = false;

  constructor(
    private readonly options: SharedNameOptions,
    private readonly dependencies: { readonly greetings: Pick<Greetings, "of">; readonly clock: Clock },
  ) {
    for (const url of options.peerUrls) void this.#follow(url);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
  }

  /** @throws {OtherNameError} */
  check(): void {
    const { cluster: own, gaveUpPreferredName } = this.options;
    const heard = [...this.#heard.values()].sort((one, other) =>
      comesFirst(one.cluster, other.cluster) ? -1 : 1,
    );
    const [first] = heard;
    if (first !== undefined && !gaveUpPreferredName && comesFirst(first.cluster, own))
      throw new OtherNameError(first.cluster);
    const lasting = heard.find(({ since }) => this.dependencies.clock.now() - since >= PATIENCE_MS);
    if (lasting !== undefined) throw new OtherNameError(lasting.cluster, !comesFirst(lasting.cluster, own));
  }

  async #follow(url: string): Promise<void> {
    const { greetings, clock } = this.dependencies;
    while (!this.#isDisposed) {
      const greeting = await greetings.of(url, GREETING_MS);
      // Another cluster may have got the address of a lost member.
      const isPeer =
        "server" in greeting && titleIn(greeting.server).etcdClusterId === this.options.clusterId;
      const cluster = isPeer ? brokerNameOf(greeting.cluster)?.cluster : undefined;
      if (cluster === undefined || cluster === this.options.cluster) this.#heard.delete(url);
      else if (this.#heard.get(url)?.cluster !== cluster)
        this.#heard.set(url, { cluster, since: clock.now() });
      await pause(PAUSE_MS, clock);
    }
  }
}

/** By the alphabet. The default comes last: members that joined etcd later often have no token. */
function comesFirst(one: string, other: string): boolean {
  const unnamed = MEMBER_OPTIONS.initialClusterToken.default;
  return one !== unnamed && (other === unnamed || one < other);
}
