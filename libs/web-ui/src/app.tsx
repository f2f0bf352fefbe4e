import { findProblems, summarizeHealth, type Overview } from "@quorate/inspection";
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { describeCondition, detectOutage, type Condition } from "./condition";
import { WithDecoder } from "./decoder/with-decoder";
import { readOverview } from "./gateway/cluster";
import { session } from "./gateway/requests";
import { OutageContext, polled, useLive, type Live } from "./loading";
import { useObservable } from "./observable-value";
import { RightsContext, useRightsSource } from "./parts/access";
import { iconUrl, StatusIcon } from "./parts/status-icon";
import { Age } from "./parts/times";
import { useRoute } from "./router";
import { choiceOrFirst, linkTo } from "./values/view-route";
import { ClusterView } from "./views/cluster-view";
import { KeysView } from "./views/keys-view";
import { KubernetesView } from "./views/kubernetes-view";
import { LoadView } from "./views/load-view";
import { LocksView } from "./views/locks-view";
import { LoginView } from "./views/login-view";
import { QueuesView } from "./views/queues-view";
import { StorageView } from "./views/storage-view";
import { TimelineView } from "./views/timeline-view";
import { WatchView } from "./views/watch-view";

interface ViewProps {
  readonly overview: Overview;
  /** True if the user has ticked "Allow editing". */
  readonly isEditing: boolean;
}

type View = (props: ViewProps) => VNode;

const VIEWS: Readonly<Record<string, readonly [title: string, view: View]>> = {
  cluster: ["Cluster", ClusterView],
  timeline: ["Timeline", TimelineView],
  load: ["Load", LoadView],
  keys: ["Keys", withValueDecoder(KeysView)],
  watch: ["Watch", withValueDecoder(WatchView)],
  kubernetes: ["Kubernetes", withValueDecoder(KubernetesView)],
  locks: ["Locks", withValueDecoder(LocksView)],
  queues: ["Queues", withValueDecoder(QueuesView)],
  storage: ["Storage", StorageView],
};
/**
 * Polls the cluster overview. Polling continues slowly in a hidden tab, because the tab's title and icon show
 * the cluster's health.
 */
const OVERVIEW_SOURCE = polled(readOverview, { everyMs: 500, hiddenEveryMs: 15_000, needs: "gateway" });

export function App(): VNode {
  const overview = useLive(OVERVIEW_SOURCE, []);
  const needsLogin = useObservable(session.needsLogin);
  const outage = detectOutage(overview);
  const lastHealthyAt = useRef(0);
  if (outage === undefined) lastHealthyAt.current = overview.currentAt ?? 0;
  const clusterName = overview.value?.cluster ?? location.host;
  const condition: Condition = needsLogin
    ? { tone: "unknown", title: "Log in" }
    : describeCondition(overview);
  useTabTitle(clusterName, condition);
  return (
    <OutageContext.Provider value={outage && { ...outage, since: lastHealthyAt.current }}>
      {needsLogin && <LoginView />}
      {/** The views stay mounted during a login, so that an unsaved edit survives an expired token. */}
      <div hidden={needsLogin}>
        <Layout name={clusterName} condition={condition} overview={overview} />
      </div>
    </OutageContext.Provider>
  );
}

function Layout({
  name,
  condition,
  overview,
}: {
  readonly name: string;
  readonly condition: Condition;
  readonly overview: Live<Overview>;
}): VNode {
  const currentViewName = choiceOrFirst(Object.keys(VIEWS), useRoute().view);
  const [, View] = VIEWS[currentViewName]!;
  const [isEditing, setEditing] = useState(false);
  const liveRights = useRightsSource();
  return (
    <RightsContext.Provider value={liveRights}>
      <header>
        <h1>
          <small>Quorate</small> {name}{" "}
          <span class={`condition ${condition.tone}`}>
            <StatusIcon tone={condition.tone} /> {condition.title}
          </span>
        </h1>
        <nav>
          {Object.entries(VIEWS).map(([viewName, [title]]) => (
            <a href={linkTo({ view: viewName })} aria-current={viewName === currentViewName && "page"}>
              {title}
            </a>
          ))}
        </nav>
        <div class="user">
          {liveRights.value?.mayWrite && (
            <label>
              <input type="checkbox" checked={isEditing} onChange={() => setEditing(!isEditing)} /> Allow
              editing
            </label>
          )}
          {session.user !== undefined && <button onClick={logOut}>Log out {session.user}</button>}
        </div>
      </header>
      <main class={overview.error && "stale"}>
        <HealthBanner {...overview} />
        {session.isHealthOnly && (
          <p>
            You logged in without a leader, so you see only members and timeline. Once there is one,{" "}
            <button onClick={() => session.needsLogin.set(true)}>log in again</button>
          </p>
        )}
        {overview.value && <View overview={overview.value} isEditing={isEditing} />}
      </main>
    </RightsContext.Provider>
  );
}

/** Wraps a view so that it renders only after the lazily loaded value decoder script has arrived. */
function withValueDecoder(WrappedView: View): View {
  return (props) => (
    <WithDecoder>
      <WrappedView {...props} />
    </WithDecoder>
  );
}

/** Shows the cluster's health in the title and the icon of the browser's tab. */
function useTabTitle(clusterName: string, { tone, title }: Condition): void {
  useEffect(() => {
    document.title = `${title} · ${clusterName} · Quorate`;
    document.querySelector<HTMLLinkElement>("link[rel=icon]")!.href = iconUrl(tone);
  }, [clusterName, tone, title]);
}

function HealthBanner({ value, error, currentAt }: Live<Overview>): VNode {
  if (error === undefined) {
    const healthText = value ? summarizeHealth(value).text : "Asking the members…";
    const problemCount = value ? findProblems(value).length : 0;
    return (
      <p role="status" class={`verdict ${describeCondition({ value }).tone}`}>
        {healthText}{" "}
        {problemCount > 0 && (
          <a href={linkTo({ view: "cluster" })}>
            {problemCount === 1 ? "1 thing needs" : `${problemCount} things need`} attention.
          </a>
        )}
      </p>
    );
  }
  const otherMemberLinks = (value?.members ?? []).flatMap(({ name, clientUrls }) =>
    clientUrls
      .filter((url) => /^https?:\/\//.test(url) && url !== location.origin)
      .map((url) => <a href={url + location.hash}>Ask {name}</a>),
  );
  return (
    <p role="status" class="verdict error">
      Can't read the state of the cluster: {error.message}.{" "}
      {value && (
        <>
          What you see is out of date: it is from <Age time={currentAt!} />.
        </>
      )}{" "}
      {otherMemberLinks}
    </p>
  );
}

function logOut(): void {
  void session
    .logOut()
    .catch(() => alert("The cluster has not confirmed the logout. Your token stays valid until it expires."))
    .finally(() => location.reload());
}
