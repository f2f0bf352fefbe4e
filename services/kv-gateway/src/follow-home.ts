import { hexId, parseHexId, pause } from "@quorate/base";
import { hasVote } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";
import type { GatewayProcessOptions } from "./options";
import { NODE_ANSWER_MS } from "./routing/node-queries";
import { startGateway, type GatewayEnvironment, type RunningGateway } from "./wiring";

const CHECK_MS = 1000;

/**
 * Starts a gateway that runs apart from its home member. A member that heals gets a new id, which `--home-member` doesn't know. The
 * gateway then starts again within its process, for the voter that has its client URL.
 */
export async function startFollowingHome(
  options: GatewayProcessOptions,
  environment: GatewayEnvironment,
): Promise<Pick<RunningGateway, "clientUrls" | "stop">> {
  let running = startGateway(options, environment);
  const first = await running;
  if (options.homeMember === "") return first;
  let isStopped = false;
  const follow = async (home: bigint): Promise<void> => {
    for (; !isStopped; await pause(CHECK_MS)) {
      const gateway = await running;
      const next = await successorOf(home, options.advertiseClientUrls, gateway.routing);
      if (next === undefined || isStopped) continue;
      environment.logger.info("the home member was replaced: starting again", { homeMember: hexId(next) });
      running = gateway.stop().then(() => startGateway({ ...options, homeMember: hexId(next) }, environment));
      await running;
      home = next;
    }
  };
  void follow(parseHexId(options.homeMember));
  return {
    clientUrls: first.clientUrls,
    stop: async () => {
      isStopped = true;
      await (await running).stop();
    },
  };
}

async function successorOf(
  home: bigint,
  urls: readonly string[],
  { directory, queries, tracker }: RunningGateway["routing"],
): Promise<bigint | undefined> {
  const leader = tracker.leader?.member;
  if (leader === undefined || directory.all.some((member) => member === home)) return undefined;
  const status = await new Promise<NodeStatus | undefined>((resolve) =>
    queries.status(leader, NODE_ANSWER_MS, resolve),
  );
  if (status === undefined || status.members.some(({ id }) => id === home)) return undefined;
  const heirs = status.members.filter(
    (member) => hasVote(member) && member.clientUrls.some((url) => urls.includes(url)),
  );
  return heirs.length === 1 ? heirs[0]!.id : undefined;
}
