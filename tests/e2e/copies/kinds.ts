import { createHash } from "node:crypto";
import type { MetaRow, StateColumn } from "@quorate/state-machine";
import { freePorts } from "../../harness/ports";
import { base64, ROOT, type Server } from "./server";

/** A column of the store, or a row of the column `meta`. */
export type StateSection = Exclude<StateColumn, "meta"> | MetaRow;

/** A kind of state that clients can see. */
export interface Kind {
  /** Its row in the tables of the manual. */
  readonly name: string;
  /** The places that `change` writes. */
  readonly places: readonly StateSection[];
  /** etcd has nothing of this kind. */
  readonly isOwn?: true;
  /** Writes what `change` needs. */
  readonly prepare?: (server: Server) => Promise<void>;
  /** Changes this kind alone. If it can, it also removes something. */
  readonly change: (server: Server) => Promise<void>;
  readonly read: (server: Server) => Promise<unknown>;
}

const TTL = 5000;
const KIB = 1024;

/** In the order in which they are changed. The alarm comes last, because it stops writes. */
export const KINDS: readonly Kind[] = [
  {
    name: "keys",
    places: ["latest", "event"],
    prepare: async (server) => {
      for (const key of ["kept", "changed", "deleted"]) await server.put(`keys/${key}`, "old");
    },
    change: async (server) => {
      await server.put("keys/changed", "new");
      await server.put("keys/\0\xff", "\xfe\0\n");
      await server.put("keys/empty", "");
      await server.delete("keys/deleted");
    },
    read: async (server) => (await server.keysIn("keys")).map(({ key, value }) => [key, value]),
  },
  {
    name: "large values",
    places: ["latest", "event"],
    prepare: (server) => server.put("large/shrunk", "s".repeat(8 * KIB)),
    change: async (server) => {
      for (const size of [2, 5, 300])
        await server.put(`large/${size}`, `${size}`.padEnd(size * KIB, "\xa5-"));
      await server.put("large/shrunk", "small");
    },
    read: async (server) =>
      (await server.keysIn("large")).map(({ key, value = "" }) => [
        key,
        createHash("sha256").update(value).digest("hex"),
      ]),
  },
  {
    name: "compaction point",
    places: ["applied"],
    change: async (server) =>
      void (await server.call("kv/compaction", { revision: await server.revision(), physical: true })),
    read: (server) => server.oldestRevision(),
  },
  {
    name: "history",
    places: ["history"],
    prepare: (server) => server.put("history/key", "first and last"),
    // The keys end with the values that they had before.
    change: async (server) => {
      await server.put("history/key", "l".repeat(2 * KIB));
      await server.put("history/gone", "for one revision");
      await server.delete("history/gone");
      await server.put("history/key", "first and last");
    },
    read: async (server) => {
      const states = [await server.keysIn("history")];
      const newest = Number(states[0]![0]?.mod_revision ?? 0);
      for (let revision = newest - 1; revision > 0 && states.at(-1)!.length > 0; revision -= 1)
        states.push(await server.keysIn("history", revision));
      return states;
    },
  },
  {
    name: "leases with keys",
    places: ["lease"],
    prepare: async (server) => {
      for (const ID of [11, 12]) {
        await server.call("lease/grant", { ID, TTL: TTL + ID });
        await server.put(`leased/${ID}`, "", ID);
      }
      await server.put("leased/moved", "", 11);
    },
    change: async (server) => {
      await server.call("lease/grant", { ID: 13, TTL });
      await server.put("leased/moved", "", 13);
      await server.call("lease/revoke", { ID: 12 });
    },
    read: async (server) => [
      await leasesOf(server, "1"),
      (await server.keysIn("leased")).map(({ key, lease }) => [key, lease]),
    ],
  },
  {
    name: "leases without keys",
    places: ["lease"],
    prepare: async (server) => void (await server.call("lease/grant", { ID: 21, TTL })),
    change: async (server) => {
      await server.call("lease/grant", { ID: 22, TTL: TTL + 22 });
      await server.call("lease/revoke", { ID: 21 });
    },
    read: (server) => leasesOf(server, "2"),
  },
  {
    name: "roles",
    places: ["auth"],
    prepare: async (server) => {
      for (const name of ["root", "readers", "former"]) await server.call("auth/role/add", { name });
    },
    change: async (server) => {
      for (const perm of [
        { permType: "READ", key: base64("keys/"), range_end: base64("keys0") },
        { permType: "WRITE", key: base64("\xff") },
        { permType: "READWRITE", key: base64("z"), range_end: base64("\0") },
      ])
        await server.call("auth/role/grant", { name: "readers", perm });
      await server.call("auth/role/delete", { role: "former" });
    },
    // The response about root differs between versions of etcd.
    read: async (server) =>
      Promise.all(
        (await server.names("role")).map(async (role) => [
          role,
          role === "root" || (await server.call("auth/role/get", { role })),
        ]),
      ),
  },
  {
    name: "users",
    places: ["auth"],
    prepare: async (server) => {
      for (const name of ["ann", "leaver"]) await server.call("auth/user/add", { name, password: "old" });
      await server.call("auth/user/add", ROOT);
      await server.call("auth/user/grant", { user: "root", role: "root" });
    },
    change: async (server) => {
      await server.call("auth/user/add", { name: "certified", options: { no_password: true } });
      await server.call("auth/user/grant", { user: "ann", role: "readers" });
      await server.call("auth/user/delete", { name: "leaver" });
    },
    read: async (server) =>
      Promise.all(
        (await server.names("user")).map(async (name) => [
          name,
          await server.call("auth/user/get", { name }),
        ]),
      ),
  },
  {
    name: "quotas",
    places: ["quota"],
    isOwn: true,
    change: async (server) => {
      await server.call("quota/set", { prefix: base64("keys/\0"), limits: { bytes: KIB, keys: 5 } });
      await server.call("quota/set", { user: "ann", limits: { leases: 3, watchers: 7 } });
    },
    // The use changes with the keys.
    read: async (server) => (await server.quotas()).map(({ use: _, ...quota }) => quota),
  },
  {
    name: "members",
    places: ["membership"],
    change: async (server) => {
      const [port] = await freePorts(1);
      await server.call("cluster/member/add", { peerURLs: [`http://127.0.0.1:${port}`], isLearner: true });
    },
    // The added member never starts, so it has no name.
    read: async (server) => {
      const { members } = await server.call<{ readonly members: { readonly name?: string }[] }>(
        "cluster/member/list",
      );
      return members.filter(({ name }) => name === undefined);
    },
  },
  {
    name: "authentication on",
    places: ["auth"],
    change: async (server) => {
      await server.call("auth/enable");
      await server.logIn();
    },
    read: (server) => Promise.resolve(server.isAuthenticationOn),
  },
  {
    name: "passwords",
    places: ["auth"],
    change: async (server) =>
      void (await server.call("auth/user/changepw", { name: "ann", password: "new" })),
    read: async (server) => [await server.accepts("ann", "old"), await server.accepts("ann", "new")],
  },
  {
    name: "alarms",
    places: ["alarm"],
    change: async (server) =>
      void (await server.call("maintenance/alarm", { action: "ACTIVATE", memberID: 7, alarm: "NOSPACE" })),
    read: (server) => server.call("maintenance/alarm", { action: "GET" }),
  },
];

/**
 * The two steps at which the costly ways are tried that copy the whole store: with authentication off and on.
 * They have no earlier copy to continue, so it doesn't matter to them what has changed.
 */
export function isMilestone({ name }: Kind): boolean {
  return name === "members" || name === KINDS.at(-1)!.name;
}

/** What a server has of each kind, by the name of the kind. */
export type Contents = ReadonlyMap<string, unknown>;

export async function contentsOf(server: Server): Promise<Contents> {
  const contents = new Map<string, unknown>();
  for (const { name, read } of KINDS) contents.set(name, await read(server));
  return contents;
}

/** The leases whose ids begin with `digit`. */
async function leasesOf(server: Server, digit: string): Promise<unknown> {
  const ids = (await server.leases()).filter((id) => id.startsWith(digit));
  return await Promise.all(
    ids.map(async (ID) => {
      type LeaseResponse = { readonly grantedTTL: string; readonly keys?: string[] };
      const { grantedTTL, keys = [] } = await server.call<LeaseResponse>("lease/timetolive", {
        ID,
        keys: true,
      });
      return [ID, grantedTTL, keys.sort()];
    }),
  );
}
