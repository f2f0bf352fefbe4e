import { randomInteger, randomPick } from "@quorate/base";

import type { TcpLink } from "../../../harness/tcp-link";
import { leaderOrAnyMember, type Nemesis, type NemesisContext } from "../nemesis";

/**
 * The links to break: those of a member or of the leader, one route (both ends can still reach others), all
 * of a broker, or only the direct connections past the brokers.
 */
export type PartitionTarget = "member" | "leader" | "route" | "broker" | "gateway" | "direct";

const LINK_FAULTS = {
  cut: (link) => link.cut(),
  blackhole: (link) => {
    link.shape("forth", { blocked: true });
    link.shape("back", { blocked: true });
  },
  "one way": (link) => link.shape("forth", { blocked: true }),
  "the other way": (link) => link.shape("back", { blocked: true }),
  "half-open": (link) => link.halfOpen(),
} satisfies Record<string, (link: TcpLink) => void>;

/** Breaks links, so that they carry nothing, carry one direction only, or are closed at one end only. */
export function partition(context: NemesisContext, target: PartitionTarget): Nemesis {
  return linkNemesis(context, target, () => {
    const how = randomPick(context.prng, Object.keys(LINK_FAULTS) as (keyof typeof LINK_FAULTS)[]);
    return { how, apply: LINK_FAULTS[how] };
  });
}

/** Links with a long delay or little bandwidth. */
export function slowLinks(context: NemesisContext, target: PartitionTarget): Nemesis {
  const { prng } = context;
  return linkNemesis(context, target, () => {
    const delayMs = randomInteger(prng, 20, 800);
    const bytesPerSecond = randomInteger(prng, 5_000, 200_000);
    const isDelay = randomInteger(prng, 0, 1) === 0;
    const shape = isDelay ? { delayMs } : { bytesPerSecond };
    return {
      how: isDelay ? `${delayMs} ms late` : `${bytesPerSecond} bytes per second`,
      apply: (link) => {
        link.shape("forth", shape);
        link.shape("back", shape);
      },
    };
  });
}

function linkNemesis(
  context: NemesisContext,
  target: PartitionTarget,
  chooseFault: () => { readonly how: string; readonly apply: (link: TcpLink) => void },
): Nemesis {
  let links: readonly TcpLink[] = [];
  return {
    async start() {
      const chosen = await chooseLinks(context, target);
      links = chosen.links;
      const { how, apply } = chooseFault();
      for (const link of links) apply(link);
      return `${chosen.what}: ${how}`;
    },
    async heal() {
      for (const link of links) link.heal();
    },
  };
}

async function chooseLinks(
  context: NemesisContext,
  target: PartitionTarget,
): Promise<{ readonly what: string; readonly links: readonly TcpLink[] }> {
  const { cluster, prng } = context;
  switch (target) {
    case "member":
    case "leader":
    case "gateway": {
      const name =
        target === "leader"
          ? await leaderOrAnyMember(context)
          : randomPick(prng, target === "member" ? cluster.members : cluster.namesOf("kv-gateway"));
      return { what: `links of ${name}`, links: cluster.linksOf(name) };
    }
    case "direct":
      return { what: "direct connections", links: cluster.directLinks };
    case "route": {
      if (cluster.routes.length === 0) return { what: "no routes", links: [] };
      const { brokers, link } = randomPick(prng, cluster.routes);
      return { what: `the route ${brokers.join(" to ")}`, links: [link] };
    }
    case "broker": {
      const name = randomPick(prng, cluster.namesOf("nats-server"));
      const routes = cluster.routes.filter(({ brokers }) => brokers.includes(name));
      return { what: `all routes of ${name}`, links: routes.map(({ link }) => link) };
    }
  }
}
