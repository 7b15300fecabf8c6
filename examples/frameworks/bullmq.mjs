// BullMQ: node bullmq.mjs '["redis://…"]', with several URLs for the nodes of a cluster
import { Queue, QueueEvents, Worker } from "bullmq";
import { Cluster, Redis } from "ioredis";

const urls = JSON.parse(process.argv[2]).map((url) => new URL(url));
const login = { username: urls[0].username, password: decodeURIComponent(urls[0].password), maxRetriesPerRequest: null };
const connect = () =>
    urls.length === 1
        ? new Redis({ host: urls[0].hostname, port: urls[0].port, ...login })
        : new Cluster(urls.map((url) => ({ host: url.hostname, port: url.port })), { redisOptions: login });
// All keys of a queue have to be in one slot of a cluster: that is what the braces do.
const options = () => ({ connection: connect(), prefix: "{frameworks}" });

const queue = new Queue("mail", options());
const events = new QueueEvents("mail", { ...options(), lastEventId: "0" }); // else it can miss the end of the first jobs
const worker = new Worker("mail", async (job) => job.data.number * 2, options());
const jobs = await Promise.all([...Array(10).keys()].map((number) => queue.add("double", { number })));
const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events, 30000)));
if (results.join() !== [...Array(10).keys()].map((number) => number * 2).join()) throw new Error(`wrong results: ${results}`);
if ((await queue.getWorkers()).length === 0) throw new Error("CLIENT LIST shows no worker");
await queue.obliterate({ force: true });
console.log("ok");
process.exit();
