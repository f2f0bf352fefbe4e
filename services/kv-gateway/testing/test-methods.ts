import { systemClock } from "@quorate/base";
import { MetricRegistry } from "@quorate/telemetry";
import type { Gateway } from "../src/gateway";
import type { Authenticator } from "../src/middleware/auth/authenticator";
import { CallMeters } from "../src/middleware/metrics/call-meters";
import { apiMethods, type ApiMethods } from "../src/operations/methods";

/** Lets every caller through without reading the users, for specs that are not about authentication. */
export const NO_LOGIN = {
  isNeeded: () => false,
  watchableRanges: () => undefined,
} as unknown as Authenticator;

/** Returns the methods of a gateway, with meters that nobody reads. */
export function testMethods(gateway: Gateway, login = NO_LOGIN): ApiMethods {
  return apiMethods(gateway, login, new CallMeters({ registry: new MetricRegistry(), clock: systemClock }));
}
