import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;

/** Posts its second argument to each URL that follows, with the API key in the first, and prints the answers. */
public class Publish {
  public static void main(String[] args) throws Exception {
    HttpClient client = HttpClient.newHttpClient();
    for (int i = 2; i < args.length; i++) {
      HttpRequest request = HttpRequest.newBuilder(URI.create(args[i]))
          .header("Authorization", "Bearer " + args[0])
          .header("Content-Type", "application/json")
          .POST(HttpRequest.BodyPublishers.ofString(args[1]))
          .build();
      HttpResponse<String> response = client.send(request, HttpResponse.BodyHandlers.ofString());
      System.out.println(response.statusCode() + " " + response.body().strip());
    }
  }
}
