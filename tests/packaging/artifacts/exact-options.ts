import { join } from "node:path";

import { repositoryRoot } from "../../harness/repository";

const PRESENT_NATS = join(repositoryRoot, "node_modules/@nats-io/transport-node/lib/mod.js");

/**
 * A user's file that compiles with `exactOptionalPropertyTypes` only if every option of every method takes
 * `undefined`.
 */
export const EXACT_OPTIONS = `
import { connect } from ${JSON.stringify(PRESENT_NATS)};
import * as q from "@quorate/client";
import type { TestClusterOptions } from "@quorate/testcontainers/local";

type Strict<T> = T extends readonly unknown[] | Uint8Array ? never : T extends object
  ? { [K in keyof T]-?: {} extends Pick<T, K> ? ({ [P in K]: undefined } extends Pick<T, K> ? never : K) : never }[keyof T]
  : never;
type InMethods<T> = { [K in keyof T]: T[K] extends (...args: infer A) => unknown ? Strict<A[number]> : never }[keyof T];
type Client = q.QuorateClient;
type Refusing =
  | InMethods<Client> | InMethods<Client["auth"]> | InMethods<Client["membership"]> | InMethods<Client["quotas"]>
  | InMethods<Client["inspection"]> | InMethods<q.Bucket<q.Schema>> | InMethods<q.Informer<string>> | InMethods<q.Transaction>
  | InMethods<q.Mutex> | InMethods<q.Election> | InMethods<q.Leadership> | InMethods<q.Queue> | InMethods<q.Job>
  | Strict<q.PutOptions | q.RangeOptions | q.DeleteOptions | q.Credentials | TestClusterOptions>
  | Strict<q.ConnectOptions | q.ConnectOptions["tls"] | q.SharedConnectOptions>;
export const refusing: Record<Exclude<Extract<Refusing, string>, keyof Object>, never> = {};
export const noticed: Strict<{ readonly old?: number }> = "old";

const client = await q.QuorateClient.connect({ connection: await connect(), cluster: process.env["CLUSTER"] });
export const text: string = { ...(await client.get("key"))! }.text;
`;
