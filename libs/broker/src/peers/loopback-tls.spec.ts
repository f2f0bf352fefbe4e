import { X509Certificate } from "node:crypto";
import { LoopbackTls } from "./loopback-tls";

it("the certificate between a member and its broker is valid after any step of the clock", () => {
  const { validFromDate, validToDate } = new X509Certificate(new LoopbackTls().cert);
  expect(validFromDate.getTime()).toBe(0);
  expect(validToDate.getUTCFullYear()).toBe(9999);
});
