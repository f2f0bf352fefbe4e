import type { Overview, Usage } from "@quorate/inspection";
import { decodeMessage, quorate } from "@quorate/wire";
import { bytesOf, type Bytes } from "../values/bytes";
import type { SendOnce } from "./cluster-membership";
import type { CallOptions } from "../calls/pending-call";

const { OverviewRequest, UsageRequest, Report } = quorate.api.v1;

export interface UsageOptions {
  /** The key at which the entries begin. */
  readonly from?: Bytes;
}

/** Tells how the cluster is doing, who loads it, and what fills it. It ignores the client's namespace. */
export class ClusterInspection {
  readonly #ask: SendOnce;

  constructor(dependencies: { readonly ask: SendOnce }) {
    this.#ask = dependencies.ask;
  }

  /** Returns members, alarms and the recent load. It works without a majority, too. */
  async overview(options: CallOptions = {}): Promise<Overview> {
    return this.#report("overview", OverviewRequest.encode({}).finish(), options);
  }

  /** Returns the sizes of a prefix and of its parts. The user must be allowed to read all its keys. */
  async usage(prefix: Bytes = "", options: UsageOptions & CallOptions = {}): Promise<Usage> {
    const request = { prefix: bytesOf(prefix, "prefix"), from: bytesOf(options.from ?? "", "key") };
    return this.#report("usage", UsageRequest.encode(request).finish(), options);
  }

  #report<T>(method: string, request: Uint8Array, options: CallOptions): Promise<T> {
    const decode = (payload: Uint8Array): T => JSON.parse(decodeMessage("Report", Report, payload).json) as T;
    return this.#ask({ service: "maintenance", method }, request, options, decode);
  }
}
