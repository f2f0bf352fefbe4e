// The keys and values that the services share.
import type { QuorateClient } from "@quorate/client";
import { z } from "zod";

export const SETTINGS = "shop/settings";
export const LAST_INVOICE = "shop/last-invoice";
export const REPORT = "shop/report";
export const REPORTERS = "shop/reporters";

/** A service that is silent for so long loses its jobs and its leadership. */
export const TTL_SECONDS = 5;

export const Settings = z.object({ taxPercent: z.number().min(0).max(100) });
export const DEFAULT_SETTINGS = { taxPercent: 0 };

export const Order = z.object({ cents: z.int().positive() });
export const Invoice = z.object({ number: z.int(), cents: z.int() });
export const BillingJob = Order.extend({ id: z.string() });
export type BillingJob = z.output<typeof BillingJob>;

export const ordersOf = (client: QuorateClient) => client.bucket("shop/orders/", Order);
export const invoicesOf = (client: QuorateClient) => client.bucket("shop/invoices/", Invoice);
export const unbilledOf = (client: QuorateClient) =>
  client.queue("shop/unbilled", BillingJob, { ttlSeconds: TTL_SECONDS });
