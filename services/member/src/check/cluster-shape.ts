import { brokerCountAdvice, ok, voterCountAdvice, warning, type Finding } from "@quorate/options";
import { countIndependentBrokers } from "@quorate/transport-nats";
import type { CheckPlan } from "./check-plan";
import { RESPONSE_TIMEOUT_MS } from "./finding";

/** Checks the numbers of voters and brokers, which decide how many failures the cluster survives. */
export async function checkClusterShape(
  plan: Pick<CheckPlan, "voters" | "witness" | "brokers" | "startsBroker"> &
    Partial<Pick<CheckPlan, "brokerLogin">>,
): Promise<Finding[]> {
  const { voters, brokers, startsBroker } = plan;
  if (voters === undefined) return [];
  const voterAdvice = voterCountAdvice(voters, plan.witness !== undefined);
  const independentBrokerCount = startsBroker
    ? voters
    : await countIndependentBrokers(brokers, RESPONSE_TIMEOUT_MS, plan.brokerLogin);
  const brokerAdvice =
    independentBrokerCount === undefined ? undefined : brokerCountAdvice(voters, independentBrokerCount);
  return [
    voterAdvice === undefined
      ? ok("members", `${voters} ${voters === 1 ? "voter" : "voters"}`)
      : warning("members", voterAdvice),
    ...(brokerAdvice === undefined ? [] : [warning("brokers", brokerAdvice)]),
  ];
}
