package example;

import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

/** Stores the body of each POST, and responds with its database user. GET /health reads a table, and GET / needs no database. */
@SpringBootApplication(proxyBeanMethods = false)
@RestController
public class App {
    @Autowired(required = false)
    private JdbcTemplate database;

    @GetMapping("/")
    String get() {
        return "hello";
    }

    @GetMapping("/health")
    Boolean health() {
        return database.queryForObject("SELECT EXISTS (SELECT FROM posts)", Boolean.class);
    }

    @PostMapping("/")
    String post(@RequestBody String body) {
        return database.queryForObject("SELECT post(?)", String.class, body);
    }

    public static void main(String[] arguments) {
        SpringApplication.run(App.class, arguments);
    }
}
