import { hideCredentials, isServerAddress, hideQuotedCredentials, splitLogin } from "./addresses";

describe("hideCredentials", () => {
  it.each([
    ["nats://svc:hunter2@a:4222", "nats://…@a:4222"],
    ["nats://svc:Zk8/hunter2@a:4222", "nats://…@a:4222"],
    ["nats://svc:P@hunter2@a:4222", "nats://…@a:4222"],
    ["nats://svc:hun,ter 2@a:4222", "nats://…@a:4222"],
    ["nats://svc:hun?ter2@a:4222", "nats://…"],
    ["nats://hunter2@a", "nats://…@a"],
    ["svc:hunter2@a", "…@a"],
    ["nats:/svc:hunter2@a", "…@a"],
    ["nats://svc:hunter2@a, tls://svc:hunter2@b/", "nats://…@a, tls://…@b/"],
    ["nats://svc:hunter2@a;nats://svc:hunter2@b", "nats://…@b"],
    ["nats://svc:hunter2a:4222", "nats://svc:…"],
    ["nats://svc:hunter2@a,nats://svc:hunter2", "nats://…@a,nats://svc:…"],
    ["nats://a:4222,svc:hunter2b", "nats://a:4222,svc:…"],
    ["svc:hunter2a:4222", "svc:…"],
    ["collector:4318/v1?token=hunter2", "collector:4318/v1"],
    ["/home/ann/s3:/KEY:hunter2@bucket", "…@bucket"],
    ["m1=https://u:hunter2@a:2380,m2=https://b:2380", "m1=https://…@a:2380,m2=https://b:2380"],
    ["https://collector/v1/traces?token=hunter2", "https://collector/v1/traces"],
  ])("shows %s as %s", (given, shown) => {
    expect(hideCredentials(given)).toBe(shown);
    expect(hideCredentials(shown)).toBe(shown);
  });

  it.each([
    "nats://a:4222,b:4223",
    "http://[::1]:2379/",
    "nats://fe80::1",
    "/var/lib/quorate@1",
    "./data@1",
    "file:///mnt/a@b",
    "unix:///run/a@b.sock",
    "s3://bucket/team@x",
    "2027-01-05T12:30:00",
    "12:30?",
    "",
  ])("leaves %j as it is", (value) => {
    expect(hideCredentials(value)).toBe(value);
  });
});

describe("hideQuotedCredentials", () => {
  it.each([
    ['--nats-url: "nats://svc:hunter 2@a" is wrong.', '--nats-url: "nats://…@a" is wrong.'],
    ["unknown option '--nats-uri=nats://svc:a/hunter2@a'", "unknown option '--nats-uri=nats://…@a'"],
    ["Give s3://BUCKET?region=R: ask ann@example.org", "Give s3://BUCKET?region=R: ask ann@example.org"],
  ])("shows %s as %s", (given, shown) => {
    expect(hideQuotedCredentials(given)).toBe(shown);
  });
});

describe("splitLogin", () => {
  it.each([
    ["nats://a:4222", "nats://a:4222", undefined],
    ["tls://svc:P@a/b@c:4222", "tls://c:4222", "svc:P@a/b"],
    ["svc@a", "a", "svc"],
  ])("splits %s", (given, address, login) => {
    expect(splitLogin(given)).toEqual({ address, login });
  });
});

describe("isServerAddress", () => {
  it.each([
    "a",
    "a.b_c:4222",
    "tls://10.0.0.1:1/",
    "nats://[fe80::1%eth0]:1",
    "::1",
    "nats://svc:a/b?c@d@a:1",
  ])("takes %s", (given) => {
    expect(isServerAddress(given)).toBe(true);
  });

  it.each([
    "",
    "nats://svc:hunter2",
    "nats://svc:123456",
    "nats://abc:dec0de:4222",
    "nats://svc:1234/a:4222",
    "nats://svc;hunter2#a:4222",
    "nats://svc:hunter2%40a:4222",
    "nats://a:4222?password=hunter2",
    "nats://a:4222@svc:hunter2",
    "nats://svc hunter2 a",
  ])("refuses %j", (given) => {
    expect(isServerAddress(given)).toBe(false);
  });
});
