"""A FastAPI app. It prints its port, why its answer has ended, and that it has closed its client."""

import asyncio
import json
import socket
import sys
from contextlib import asynccontextmanager

import uvicorn
from fastapi import BackgroundTasks, FastAPI
from fastapi.responses import HTMLResponse, StreamingResponse
from halod import AsyncHalod, HalodError

url, key, token = sys.argv[1:]
halod = AsyncHalod([url], api_key=key)


@asynccontextmanager
async def lifespan(_):
    async with halod:
        yield
    print('"closed"', flush=True)


app = FastAPI(lifespan=lifespan)


@app.get("/", response_class=HTMLResponse)
def page():
    return f"""
        <button onclick="fetch('/ask', {{ method: 'POST' }})">Ask</button>
        <button onclick="client.publish('answer', 'stopped', {{ end: 'error' }})">Stop</button>
        <p id="answer"></p>
        <script src="{url}/v1/client.js"></script>
        <script>
          const client = halod.connect('{url}', {{ token: '{token}' }});
          client.subscribe('answer', {{ after: 'start' }})
            .on('message', (message) => message.end || answer.append(message.data))
            .on('close', () => answer.classList.add('ended'));
        </script>"""


async def write_answer():
    try:
        async with halod.writable("answer") as answer:
            for n in range(900):
                await answer.write(f"{n} ")
                await asyncio.sleep(0.2)
    except HalodError as error:
        print(json.dumps(error.code), flush=True)


@app.post("/ask")
async def ask(tasks: BackgroundTasks):
    tasks.add_task(write_answer)


@app.get("/quiet")
async def quiet():
    return StreamingResponse(json.dumps(message) async for message in halod.subscribe("quiet"))


listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], flush=True)
uvicorn.Server(uvicorn.Config(app, log_level="warning")).run([listener])
