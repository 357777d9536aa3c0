import type { ComponentType } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { Overview } from "./api/bodies.ts";
import { credential, keepCredential } from "./api/credential.ts";
import { type Live, LiveContext, useLive } from "./api/live.ts";
import { AvailabilityPage } from "./availability/availability_page.tsx";
import { BackupsPage } from "./backups/backups_page.tsx";
import { ConflictsPage } from "./conflicts/conflicts_page.tsx";
import { CostPage } from "./cost/cost_page.tsx";
import { DataPage } from "./data/data_page.tsx";
import { ErasuresPage } from "./erasures/erasures_page.tsx";
import { FaultsPage } from "./faults/faults_page.tsx";
import { counted, moment } from "./format.ts";
import { LossPage } from "./loss/loss_page.tsx";
import { isSilenced } from "./map/alarms.tsx";
import { MapPage } from "./map/map_page.tsx";
import { NodesPage } from "./nodes/nodes_page.tsx";
import { ShardMenu } from "./nodes/shards.tsx";
import { link, usePage } from "./page.ts";
import { PlanPage } from "./plan/plan_page.tsx";
import { ReportsPage } from "./reports/reports_page.tsx";
import { ResidencyPage } from "./residency/residency_page.tsx";
import { SignIn } from "./sign_in.tsx";
import { SqlPage } from "./sql/sql_page.tsx";
import { StrandedPage } from "./stranded/stranded_page.tsx";
import { TablesPage } from "./tables/tables_page.tsx";
import { TrafficPage } from "./traffic/traffic_page.tsx";
import { UsersPage } from "./users/users_page.tsx";

interface Page {
  name: string;
  title: string;
  show: ComponentType<{ rest: string[] }>;
  /** Left out where nothing can be broken on purpose. */
  devOnly?: boolean;
  /** Hidden from read-only users, because the HTTP API rejects their changes. */
  fullOnly?: boolean;
}

const MAP: Page = { name: "", title: "Map", show: MapPage };

const MENU: Record<string, Page[]> = {
  Cluster: [
    MAP,
    { name: "nodes", title: "Nodes", show: NodesPage },
    { name: "traffic", title: "Traffic", show: TrafficPage },
    { name: "availability", title: "Availability", show: AvailabilityPage },
  ],
  Database: [
    { name: "tables", title: "Tables", show: TablesPage },
    { name: "data", title: "Data", show: DataPage },
    { name: "sql", title: "SQL", show: SqlPage },
    { name: "conflicts", title: "Conflicts", show: ConflictsPage },
    { name: "reports", title: "Reports", show: ReportsPage },
  ],
  Recovery: [
    { name: "backups", title: "Backups", show: BackupsPage },
    { name: "loss", title: "Data at risk", show: LossPage },
    { name: "stranded", title: "Stranded writes", show: StrandedPage },
  ],
  Compliance: [
    { name: "residency", title: "Residency", show: ResidencyPage },
    { name: "erasures", title: "Erasures", show: ErasuresPage },
    { name: "users", title: "Users", show: UsersPage, fullOnly: true },
  ],
  Tools: [
    { name: "cost", title: "Cost", show: CostPage },
    { name: "plan", title: "Plan", show: PlanPage, fullOnly: true },
    { name: "faults", title: "Faults", show: FaultsPage, devOnly: true },
  ],
};

export function App() {
  const live = useLive();
  const shown = credential();
  if (live.signingIn && shown !== null) return <SignIn refusal={null} />;
  if (live.problem?.status === 401) {
    const rejected = shown?.user === null ? "token" : "user or password";
    return <SignIn refusal={shown && `This node rejected the ${rejected}.`} />;
  }
  if (live.problem?.status === 403 && shown !== null) return <SignIn refusal={live.problem.message} />;
  if (live.overview === null) return <Waiting live={live} />;
  return (
    <LiveContext.Provider value={live}>
      <Frame live={live} overview={live.overview} />
    </LiveContext.Provider>
  );
}

function Waiting({ live }: { live: Live }) {
  return (
    <p class="waiting">
      {live.problem === null ? "" : `${live.problem.message} Retrying… `}
      {live.problem !== null && <ShardMenu />}
    </p>
  );
}

function Frame({ live, overview }: { live: Live; overview: Overview }) {
  const [name = "", ...rest] = usePage();
  const isOffered = ({ devOnly, fullOnly }: Page) =>
    (overview.dev_world || devOnly !== true) && (overview.access === "full" || fullOnly !== true);
  const pages = Object.values(MENU).flat().filter(isOffered);
  const page = pages.find((page) => page.name === name) ?? MAP;
  const loud = overview.alarms.filter((alarm) => !isSilenced(alarm, overview)).length;
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = `${page.title} · ${overview.cluster} · Lightcone`;
    scrollTo(0, 0);
  }, [page, overview.cluster]);
  return (
    <div class="frame">
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <header class="side">
        <a class="brand" href={link()}>
          <Mark />
          <span>
            <b>Lightcone</b>
            <small>{overview.cluster}</small>
          </span>
        </a>
        <nav aria-label="Pages">
          {Object.entries(MENU).map(([group, members]) => (
            <div key={group} class="group">
              <span>{group}</span>
              {members.filter(isOffered).map(({ name, title }) => (
                <a key={name} href={link(name)} aria-current={name === page.name ? "page" : undefined}>
                  {title}
                  {name === "" && loud > 0 && <i title={counted(loud, "alarm")}>{loud}</i>}
                </a>
              ))}
            </div>
          ))}
        </nav>
        <Visitor overview={overview} />
      </header>
      <main ref={main} tabIndex={-1}>
        {live.problem !== null && live.answered_ms !== null && (
          <p class="notice bad" role="alert">
            {live.problem.message} Showing data from {moment(live.answered_ms)}.
          </p>
        )}
        <page.show rest={rest} />
      </main>
    </div>
  );
}

/** Where the visitor is, and with which rights. */
function Visitor({ overview }: { overview: Overview }) {
  return (
    <footer>
      <ShardMenu />
      <span>Connected to {overview.region}</span>
      <span>version {overview.version}</span>
      {overview.access === "read" && <span class="tag">read only</span>}
      {credential() !== null && (
        <button type="button" class="plain" onClick={() => keepCredential(null)}>
          Sign out
        </button>
      )}
    </footer>
  );
}

function Mark() {
  return (
    <svg viewBox="0 0 32 32" width="28" height="28" aria-hidden="true">
      <path d="M4 4h24L16 16z" class="future" />
      <path d="M4 28h24L16 16z" class="past" />
    </svg>
  );
}
