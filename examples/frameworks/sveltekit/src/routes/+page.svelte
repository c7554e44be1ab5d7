<script>
import { provideHalod, useChannel } from 'halod/svelte';

provideHalod();
const news = useChannel('news', { last: 10 });
</script>

<p>{news.status}</p>
<button type="button" onclick={() => news.publish({ text: 'hello' })}>Say hello</button>
<ul>
  {#each news.messages as message}
    <li>{message.data.text}</li>
  {/each}
</ul>
