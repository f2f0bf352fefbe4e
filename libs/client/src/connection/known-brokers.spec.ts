import { VirtualTime } from "@quorate/base";
import { KnownBrokers } from "./known-brokers";

const broker = (address: string, tlsName = "") => ({ url: address, address, tlsName });

it("tries announced brokers, then withdrawn ones, then the present one, and forgets a withdrawn one in time", () => {
  const time = new VirtualTime();
  const known = new KnownBrokers(time);
  known.update([broker("present"), broker("withdrawn"), broker("announced")]);
  time.advance(3_600_000);
  known.update([broker("present"), broker("announced")]);

  expect(known.failoverOrder("present")).toEqual(["announced", "withdrawn", "present"]);
  time.advance(600_000);
  expect(known.failoverOrder("present")).toEqual(["announced", "present"]);
});

it("keeps the name for a certificate when another connection doesn't know it", () => {
  const known = new KnownBrokers(new VirtualTime());
  known.update([broker("10.0.0.2:4222", "nats.example")]);
  known.update([broker("10.0.0.2:4222")]);

  expect(known.get("10.0.0.2:4222")?.tlsName).toBe("nats.example");
});
